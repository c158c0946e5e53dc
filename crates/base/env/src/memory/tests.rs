//! These tests make [`Allocator`] the allocator of all tests of this crate.

use std::alloc::{GlobalAlloc, Layout, System};
use std::hint::black_box;

use budget::Account;

use super::{os, scaled};
use crate::{Allocator, Env};

/// Stores each block's layout before it, and aborts if the block is returned with another.
struct Strict;

impl Strict {
    fn outer(layout: Layout) -> (Layout, usize) {
        let offset = layout.align().max(size_of::<Layout>());
        (Layout::from_size_align(offset + layout.size(), offset).unwrap(), offset)
    }
}

#[allow(unsafe_code, reason = "an allocator is unsafe by its nature")]
// SAFETY: The block lies within the system's, behind room for one aligned `Layout`.
unsafe impl GlobalAlloc for Strict {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (outer, offset) = Self::outer(layout);
        // SAFETY: See above.
        unsafe {
            let start = System.alloc(outer);
            if start.is_null() {
                return start;
            }
            start.add(offset).cast::<Layout>().sub(1).write(layout);
            start.add(offset)
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let (outer, offset) = Self::outer(layout);
        // SAFETY: See above.
        unsafe {
            if block.cast::<Layout>().sub(1).read() != layout {
                std::process::abort();
            }
            System.dealloc(block.sub(offset), outer);
        }
    }
}

#[global_allocator]
static ALLOCATOR: Allocator<Strict> = Allocator(Strict);

fn mib(account: &Account) -> usize {
    (account.meter().bytes() + (1 << 19)) >> 20
}

#[test]
fn budgets_shrink_in_proportion() {
    assert_eq!([u64::MAX, 2 << 30, 512 << 20, 0].map(|it| scaled(256, it)), [256, 256, 64, 16]);
}

#[test]
fn memory_is_told() {
    assert!(os() > 1 << 20);
    assert_eq!(crate::platform::memory::total(), Some(os()));
}

#[test]
fn derived_environments_share_the_pool() {
    let env = Env::sim(1);
    let _account = env.separate("part").unwrap().memory_pool().account(budget::Service::Sql, "a");
    assert_eq!(env.memory_pool().accounts().len(), 1);
}

#[test]
fn small_allocations_are_charged_until_any_thread_frees_them() {
    let env = Env::sim(1);
    let account = Account::unlimited();
    let mut kept = Vec::with_capacity(20_000);
    env.metered_call(&account, || {
        for _ in 0..20_000 {
            kept.push(black_box(vec![0_u8; 1_000]));
            drop(black_box(vec![1_u8; 3_000]));
        }
    });
    let _unmetered = black_box(vec![1_u8; 50 << 20]);
    assert!((12..28).contains(&mib(&account)), "{}", mib(&account));
    std::thread::spawn(move || drop(kept)).join().unwrap();
    assert_eq!(account.meter().bytes(), 0);
}

#[test]
fn a_buffer_keeps_its_content_and_its_charge_follows_its_size() {
    let env = Env::sim(1);
    let [outer, inner] = [(); 2].map(|()| Account::unlimited());
    let mut buffer = vec![7_u8; 10];
    env.metered_call(&outer, || {
        for size in [100_000, 3 << 20, 9 << 20] {
            buffer.reserve_exact(size - buffer.len());
        }
        assert_eq!(mib(&outer), 9);
        env.metered_call(&inner, || buffer.shrink_to(2 << 20));
        assert!(outer.meter().is_running() && !inner.meter().is_running());
    });
    assert_eq!([mib(&outer), mib(&inner)], [0, 2]);
    buffer.shrink_to_fit();
    assert_eq!((inner.meter().bytes(), buffer), (0, vec![7; 10]));
}

#[test]
fn only_the_polls_of_a_future_are_metered() {
    let env = Env::sim(1);
    let account = Account::unlimited();
    let _kept = env.block_on(async {
        let own = env.metered(&account, async {
            tokio::task::yield_now().await;
            black_box(vec![1_u8; 2 << 20])
        });
        tokio::join!(own, async { black_box(vec![1_u8; 5 << 20]) })
    });
    assert_eq!(mib(&account), 2);
}
