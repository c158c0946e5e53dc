//! Counters of a server.

use std::ops::AddAssign;

use metrics::Counter;

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The counters of one listener on one data thread.
        #[derive(Debug, Default)]
        #[repr(align(128))]
        pub(crate) struct Counters {
            $(pub(crate) $name: Counter,)*
        }

        /// The counters of one listener since the start.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counts {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Counters {
            pub(crate) fn counts(&self) -> Counts {
                Counts { $($name: self.$name.get(),)* }
            }
        }

        impl AddAssign for Counts {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

counters! {
    /// Connections accepted.
    connections_opened,
    /// The time that new connections have waited for a connection limit.
    accept_wait_ns,
    /// Connections that ended.
    connections_closed,
    /// Connections rejected because their IP address exceeded its connection limit or rate.
    connections_refused,
    /// Unauthenticated connections closed by the timeout or by the limit on their number.
    strangers_closed,
    /// Connections whose TLS handshake failed.
    handshakes_failed,
    /// Connections closed because they were idle.
    connections_idle_closed,
    /// Connections closed while memory was short, because they did not read their replies or did
    /// not send the rest of a request.
    connections_stalled_closed,
    /// Requests given to the handler.
    requests,
    /// Replies that were put into the output.
    replies,
    /// Bytes read from sockets.
    bytes_in,
    /// Bytes written to sockets.
    bytes_out,
    /// Requests that waited for memory before they were read.
    memory_waits,
    /// Connections closed for a request size that is negative or over the limit.
    bad_lengths,
    /// Connections that spoke another protocol: HTTP or TLS.
    foreign_protocols,
    /// Connections that the handler closed.
    handler_closes,
    /// Connections closed by a panic in the handler.
    handler_panics,
}
