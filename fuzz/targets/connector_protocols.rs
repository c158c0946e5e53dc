//! What connectors hear from the other side: syslog and AMQP 0-9-1.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;

// A byte that chooses the protocol, then the bytes of a connection or an answer.
fuzz_target!(|data: &[u8]| {
    let [kind, bytes @ ..] = data else { return };
    match kind % 2 {
        0 => _ = connector_syslog::read_stream(bytes),
        _ => _ = connector_rabbitmq::read_stream(bytes),
    }
});
