//! Charges live allocations to accounts, by sampling.
//!
//! Counting bytes on each thread would be wrong, since memory is often freed by another task than the
//! one that allocated it. Instead, metered code *samples* about one allocation for each
//! [`INTERVAL`] bytes, and every larger one. A sample stands for that many bytes on its account's meter
//! until it is freed, by whatever thread.
//!
//! A sample is aligned to a page, so nearly every `dealloc` knows from the address alone that it need
//! not search the [table](super::samples). The broker's own allocations cost one more load and branch.

#![allow(unsafe_code, reason = "an allocator is unsafe by its nature")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::samples::{self, Sample};
use super::{alarm, metered};

const SAMPLE_ALIGN: usize = 4_096;
const INTERVAL_MIN: usize = 256 << 10;

/// The mean number of bytes between two samples.
static INTERVAL: AtomicUsize = AtomicUsize::new(INTERVAL_MIN);

thread_local! {
    /// The metered bytes until this thread's next sample.
    static COUNTDOWN: Cell<usize> = const { Cell::new(INTERVAL_MIN / 2) };
    /// Varies the intervals, so that a loop does not always have the same allocation sampled.
    static JITTER: Cell<u32> = const { Cell::new(0x9E37_79B9) };
}

/// Makes the samples so sparse that those of `memory` bytes fill only half of their table.
pub(super) fn fit_interval(memory: usize) {
    INTERVAL.store(INTERVAL_MIN.max(memory / (samples::CAPACITY / 2)), Relaxed);
}

/// The global allocator of a program whose accounts have [meters](crate::Env::metered).
#[derive(Debug)]
pub struct Allocator<A>(pub A);

/// Counts an allocation, and returns whether it is to be sampled.
#[inline]
fn is_due(size: usize) -> bool {
    if !metered::is_metered() {
        return false;
    }
    let Some(left) = COUNTDOWN.get().checked_sub(size) else { return true };
    if size >= INTERVAL.load(Relaxed) {
        return true;
    }
    COUNTDOWN.set(left);
    false
}

/// Returns the bytes that a sample of this size stands for, and restarts the countdown.
fn weigh(size: usize) -> usize {
    let interval = INTERVAL.load(Relaxed);
    if size >= interval {
        return size;
    }
    let mut countdown = COUNTDOWN.get();
    let mut weight = 0;
    while countdown < size {
        let random = JITTER.get().wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        JITTER.set(random);
        countdown += interval / 2 + interval / 1_024 * (random >> 22) as usize;
        weight += interval;
    }
    COUNTDOWN.set(countdown - size);
    weight
}

/// Charges an allocation that is about to be made. This waits for the guard if memory may be short.
fn charge(size: usize) -> Option<Sample> {
    metered::with_current(|account| {
        let weight = weigh(size);
        let sample = Sample::new(Arc::clone(account.meter()), weight);
        alarm::note_allocation(account, weight);
        sample
    })
}

#[inline]
fn may_be_sample(block: *mut u8) -> bool {
    block.addr().is_multiple_of(SAMPLE_ALIGN)
}

/// Returns the layout with which a sample is allocated; `None` if no block can be so large.
fn aligned(layout: Layout) -> Option<Layout> {
    layout.align_to(SAMPLE_ALIGN).ok()
}

impl<A: GlobalAlloc> Allocator<A> {
    /// # Safety
    /// As for [`GlobalAlloc::alloc`].
    #[cold]
    unsafe fn alloc_sample(
        &self,
        layout: Layout,
        alloc: unsafe fn(&A, Layout) -> *mut u8,
    ) -> *mut u8 {
        // SAFETY: Both layouts have the caller's size, and the block is freed with its own.
        unsafe {
            if let Some((sample_layout, sample)) = aligned(layout).zip(charge(layout.size())) {
                let block = alloc(&self.0, sample_layout);
                if block.is_null() || samples::insert(block.addr(), sample) {
                    return block;
                }
                self.0.dealloc(block, sample_layout);
            }
            alloc(&self.0, layout)
        }
    }

    /// Returns the layout with which the inner allocator has made a block, and ends its charge. This
    /// must precede freeing it, since another thread may then get the same address.
    #[inline(never)]
    fn discharge(block: *mut u8, layout: Layout) -> Layout {
        samples::remove(block.addr()).and_then(|_| aligned(layout)).unwrap_or(layout)
    }

    /// Moves a block into a new one that is no sample, and frees it unless that fails.
    ///
    /// # Safety
    /// The inner allocator has made `block` with `actual`, and `new` has a size.
    unsafe fn move_to_plain(&self, block: *mut u8, actual: Layout, new: Layout) -> *mut u8 {
        // SAFETY: The blocks are distinct, and each has at least the bytes that are copied.
        unsafe {
            let moved = self.0.alloc(new);
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, actual.size().min(new.size()));
                self.0.dealloc(block, actual);
            }
            moved
        }
    }

    /// # Safety
    /// As for [`GlobalAlloc::realloc`], with the new size in `new`.
    #[cold]
    unsafe fn realloc_slowly(
        &self,
        block: *mut u8,
        layout: Layout,
        new: Layout,
        is_due: bool,
    ) -> *mut u8 {
        let was_sample = may_be_sample(block) && samples::contains(block.addr());
        // SAFETY: A block is in the table exactly if it has the aligned layout, and is passed to the
        // inner allocator with the layout that it has. If null is returned, the old block is unchanged.
        unsafe {
            if !was_sample && !is_due {
                return self.0.realloc(block, layout, new.size());
            }
            if was_sample && is_due && aligned(new).is_some() {
                return self.realloc_sample(block, layout, new);
            }
            let moved = if is_due { self.alloc_sample(new, A::alloc) } else { self.0.alloc(new) };
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, layout.size().min(new.size()));
                self.dealloc(block, layout);
            }
            moved
        }
    }

    /// Lets the inner allocator resize a sample, which it can often do in place.
    ///
    /// # Safety
    /// As for [`realloc_slowly`](Self::realloc_slowly). `block` is a sample, and `new` can be aligned.
    unsafe fn realloc_sample(&self, block: *mut u8, layout: Layout, new: Layout) -> *mut u8 {
        let before = samples::remove(block.addr());
        let actual = aligned(layout).unwrap_or(layout);
        // The old charge stays for now, since both blocks may exist for a moment.
        let after = charge(new.size());
        // SAFETY: `block` has the layout `actual`, and `resized` the same with the new size.
        unsafe {
            let resized = self.0.realloc(block, actual, new.size());
            let (kept, kept_layout, sample) =
                if resized.is_null() { (block, layout, before) } else { (resized, new, after) };
            if sample.is_some_and(|sample| samples::insert(kept.addr(), sample)) {
                return resized;
            }
            // An aligned block must not stay outside the table, or it would be freed as a plain one.
            let moved = self.move_to_plain(kept, aligned(kept_layout).unwrap_or(kept_layout), new);
            if moved.is_null() {
                std::process::abort();
            }
            moved
        }
    }
}

// SAFETY: Every block comes from the inner allocator with the requested size and at least the requested
// alignment, and goes back with the layout that it was made with. Nothing here unwinds.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Allocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller's duties are the same.
        unsafe {
            if is_due(layout.size()) {
                return self.alloc_sample(layout, A::alloc);
            }
            self.0.alloc(layout)
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller's duties are the same.
        unsafe {
            if is_due(layout.size()) {
                return self.alloc_sample(layout, A::alloc_zeroed);
            }
            self.0.alloc_zeroed(layout)
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let actual = if may_be_sample(block) { Self::discharge(block, layout) } else { layout };
        // SAFETY: The inner allocator has made the block with this layout.
        unsafe { self.0.dealloc(block, actual) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let is_due = is_due(new_size);
        // SAFETY: The caller's duties are the same, and include that the new layout is valid.
        unsafe {
            if is_due || may_be_sample(block) {
                let new = Layout::from_size_align_unchecked(new_size, layout.align());
                return self.realloc_slowly(block, layout, new, is_due);
            }
            self.0.realloc(block, layout, new_size)
        }
    }
}
