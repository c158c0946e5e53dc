//! What a broker reads from a connection that has become a tunnel.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    pipe::tunnel::check_stream(data);
});
