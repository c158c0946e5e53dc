//! Futures and closures without their types.
//!
//! The runtime's code for a task is generic, and large. It only gets the types of this module, so it
//! is compiled once, and not again for each call that starts a task.

use std::any::Any;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

/// The result of a task. Boxing `()` does not allocate.
pub(crate) type AnyOutput = Box<dyn Any + Send>;
pub(crate) type AnyFuture = Pin<Box<dyn Future<Output = AnyOutput> + Send>>;
pub(crate) type AnyWork = Box<dyn FnOnce() -> AnyOutput + Send>;
/// The future that a thread blocks on.
pub(crate) type MainFuture<'a> = Pin<&'a mut (dyn Future<Output = ()> + 'a)>;

pin_project_lite::pin_project! {
    /// An `async` block would store the future twice.
    struct BoxOutput<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future<Output: Send + 'static>> Future for BoxOutput<F> {
    type Output = AnyOutput;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<AnyOutput> {
        Poll::Ready(Box::new(std::task::ready!(self.project().future.poll(cx))))
    }
}

pub(crate) fn erase(future: impl Future<Output: Send + 'static> + Send + 'static) -> AnyFuture {
    Box::pin(BoxOutput { future })
}

pub(crate) fn downcast<T: 'static>(output: AnyOutput) -> T {
    match output.downcast() {
        Ok(output) => *output,
        Err(_) => unreachable!("a task's handle has the type of its result"),
    }
}

/// Returns the output of `main`, which `block_on` must run to its end.
pub(crate) fn run<F: Future>(main: F, block_on: &dyn Fn(MainFuture<'_>)) -> F::Output {
    // A main future can be too large for the stack.
    let mut main = Box::pin(main);
    let mut output = None;
    block_on(pin!(async { output = Some(main.as_mut().await) }));
    match output {
        Some(output) => output,
        None => unreachable!("the future has completed"),
    }
}
