//! Lets a thread that has crashed say so before the process ends.

#![allow(unsafe_code, reason = "the standard library has no signal handlers")]

use std::ptr;
use std::sync::OnceLock;

use libc::{c_int, c_void, sigaction, siginfo_t};

/// A stack overflow is a SIGSEGV, and a failed allocation a SIGABRT.
const SIGNALS: [(c_int, &str); 5] = [
    (libc::SIGSEGV, "SIGSEGV"),
    (libc::SIGABRT, "SIGABRT"),
    (libc::SIGBUS, "SIGBUS"),
    (libc::SIGILL, "SIGILL"),
    (libc::SIGFPE, "SIGFPE"),
];

struct Interception {
    last_words: fn(i32),
    /// In the order of [`SIGNALS`]. The standard library has a handler that reports stack overflows.
    previous: [sigaction; SIGNALS.len()],
}

static INTERCEPTION: OnceLock<Interception> = OnceLock::new();

pub(crate) fn name(signal: i32) -> &'static str {
    SIGNALS.iter().find(|(number, _)| *number == signal).map_or("a signal", |(_, name)| name)
}

/// Calls `last_words` with the signal on a thread that has crashed. It must be async-signal-safe, and
/// has only a few KiB of stack. The process then ends as it would have without it.
pub(crate) fn intercept(last_words: fn(i32)) {
    // SAFETY: Zeros are a valid `sigaction`, the pointers are valid for each call, and the handler has
    // the signature that SA_SIGINFO asks for.
    unsafe {
        let previous = SIGNALS.map(|(signal, _)| {
            let mut previous: sigaction = std::mem::zeroed();
            libc::sigaction(signal, ptr::null(), &raw mut previous);
            previous
        });
        if INTERCEPTION.set(Interception { last_words, previous }).is_err() {
            return;
        }
        let mut action: sigaction = std::mem::zeroed();
        action.sa_sigaction = (handle as *const ()).expose_provenance();
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        for (signal, _) in SIGNALS {
            libc::sigaction(signal, &raw const action, ptr::null_mut());
        }
    }
}

extern "C" fn handle(signal: c_int, info: *mut siginfo_t, _: *mut c_void) {
    let Some(interception) = INTERCEPTION.get() else { return };
    // SAFETY: The kernel passes a valid `siginfo_t` to a handler with SA_SIGINFO.
    let code = unsafe { (*info).si_code };
    // A signal from `kill`, as that of systemd's watchdog, hits any thread.
    if code != libc::SI_USER && code != libc::SI_QUEUE {
        (interception.last_words)(signal);
    }
    // SAFETY: These calls are async-signal-safe, and the actions are those that the kernel returned.
    unsafe {
        for ((signal, _), previous) in SIGNALS.iter().zip(&interception.previous) {
            libc::sigaction(*signal, previous, ptr::null_mut());
        }
        // A fault happens again when the handler returns, but a signal that was sent does not.
        if code <= 0 {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
}
