//! Black-box tests of the server, in the OS environment and in simulated ones.

mod bad_input;
mod limits;
mod order;
mod random;
mod replies;
mod rig;
mod turns;
mod unauthenticated;
