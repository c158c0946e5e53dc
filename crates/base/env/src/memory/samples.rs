//! The sampled allocations that are not yet freed, by address.
//!
//! The allocator uses this table, so it neither allocates nor locks. Only the owner of a block inserts
//! or removes its address, so the threads compete only for empty slots.

use std::ptr;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicPtr, AtomicUsize};

use budget::Meter;

const BUCKET_BITS: u32 = 12;
/// The addresses of a bucket fill one cache line.
const WAYS: usize = 8;
pub(super) const CAPACITY: usize = WAYS << BUCKET_BITS;

#[repr(align(64))]
struct Addresses([AtomicUsize; CAPACITY]);

/// 0 marks an empty slot.
static ADDRESSES: Addresses = Addresses([const { AtomicUsize::new(0) }; CAPACITY]);
static CHARGES: [Charge; CAPACITY] =
    [const { Charge { meter: AtomicPtr::new(ptr::null_mut()), weight: AtomicUsize::new(0) } };
        CAPACITY];

/// A [`Sample`] in the table, whose `Arc` has become a pointer.
struct Charge {
    meter: AtomicPtr<Meter>,
    weight: AtomicUsize,
}

/// Bytes on a meter, until this is dropped.
pub(super) struct Sample {
    /// `None` once the table has taken over.
    meter: Option<Arc<Meter>>,
    weight: usize,
}

impl Sample {
    pub(super) fn new(meter: Arc<Meter>, weight: usize) -> Self {
        meter.add(weight);
        Self { meter: Some(meter), weight }
    }
}

impl Drop for Sample {
    fn drop(&mut self) {
        if let Some(meter) = &self.meter {
            meter.remove(self.weight);
        }
    }
}

fn slots(address: usize) -> std::ops::Range<usize> {
    let hash = (address as u64 >> 12).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let first = (hash >> (u64::BITS - BUCKET_BITS)) as usize * WAYS;
    first..first + WAYS
}

fn find(address: usize) -> Option<usize> {
    slots(address).find(|slot| ADDRESSES.0[*slot].load(Relaxed) == address)
}

pub(super) fn contains(address: usize) -> bool {
    find(address).is_some()
}

/// Returns `false`, and drops the sample, if its bucket is full.
pub(super) fn insert(address: usize, mut sample: Sample) -> bool {
    let claim =
        |slot: &usize| ADDRESSES.0[*slot].compare_exchange(0, address, Acquire, Relaxed).is_ok();
    let Some(slot) = slots(address).find(claim) else { return false };
    let meter = sample.meter.take().map_or(ptr::null(), Arc::into_raw);
    CHARGES[slot].meter.store(meter.cast_mut(), Relaxed);
    CHARGES[slot].weight.store(sample.weight, Relaxed);
    true
}

#[allow(unsafe_code, reason = "an atomic cannot hold an Arc")]
pub(super) fn remove(address: usize) -> Option<Sample> {
    let slot = find(address)?;
    let meter = CHARGES[slot].meter.swap(ptr::null_mut(), Relaxed);
    let weight = CHARGES[slot].weight.load(Relaxed);
    ADDRESSES.0[slot].store(0, Release);
    // SAFETY: `insert` has stored the result of `Arc::into_raw`, and the swap takes it only once.
    let meter = (!meter.is_null()).then(|| unsafe { Arc::from_raw(meter.cast_const()) });
    Some(Sample { meter, weight })
}
