//! Record batches: golden bytes, validation on produce, and round trips.

mod golden;
mod produce;
mod round_trip;
