//! What either side of an AMQP 0-9-1 connection reads: frames, methods, tables and properties.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    amqp_codec::check_stream(data);
});
