//! The table of methods, from which their type, decoder and encoder follow.

use bytes::BufMut;

use crate::primitives::{Malformed, Reader, put_long, put_short};
use crate::routing_key::RoutingKey;
use crate::table::Table;

/// The class and the number of a method.
pub type MethodId = (u16, u16);

/// Reads arguments. Consecutive flags share a byte, the first in the lowest bit.
struct Input<'a> {
    reader: Reader<'a>,
    /// The flags that are left of the current byte, if the last argument was a flag.
    flags: Option<u8>,
}

impl<'a> Input<'a> {
    fn bytes(&mut self) -> &mut Reader<'a> {
        self.flags = None;
        &mut self.reader
    }
}

/// Writes arguments. No method has more than eight consecutive flags.
struct Output<'a> {
    out: &'a mut Vec<u8>,
    /// The number of flags in the last byte.
    flags: u8,
}

impl Output<'_> {
    fn bytes(&mut self) -> &mut Vec<u8> {
        self.flags = 0;
        self.out
    }
}

trait Argument<'a>: Sized {
    fn read(input: &mut Input<'a>) -> Result<Self, Malformed>;
    fn write(&self, output: &mut Output<'_>);
}

macro_rules! argument {
    ($type:ty, $read:expr, $write:expr) => {
        impl<'a> Argument<'a> for $type {
            fn read(input: &mut Input<'a>) -> Result<Self, Malformed> {
                $read(input.bytes())
            }

            fn write(&self, output: &mut Output<'_>) {
                let write: fn(&mut Vec<u8>, &Self) = $write;
                write(output.bytes(), self);
            }
        }
    };
}

argument!(u8, Reader::u8, |out, number| out.put_u8(*number));
argument!(u16, Reader::u16, |out, number| out.put_u16(*number));
argument!(u32, Reader::u32, |out, number| out.put_u32(*number));
argument!(u64, Reader::u64, |out, number| out.put_u64(*number));
argument!(&'a str, Reader::text, |out, text| put_short(out, text));
argument!(&'a [u8], Reader::long, |out, bytes| put_long(out, |out| out.put_slice(bytes)));
argument!(RoutingKey<'a>, routing_key, |out, key| put_short(out, key.0));
argument!(Table, Table::read, |out, table| table.write(out));

fn routing_key<'a>(reader: &mut Reader<'a>) -> Result<RoutingKey<'a>, Malformed> {
    reader.short().map(RoutingKey)
}

impl Argument<'_> for bool {
    fn read(input: &mut Input<'_>) -> Result<Self, Malformed> {
        let flags = input.flags.map_or_else(|| input.reader.u8(), Ok)?;
        input.flags = Some(flags >> 1);
        Ok(flags & 1 != 0)
    }

    fn write(&self, output: &mut Output<'_>) {
        match output.out.last_mut() {
            Some(last) if output.flags > 0 => *last |= u8::from(*self) << output.flags,
            _ => output.out.put_u8(u8::from(*self)),
        }
        output.flags += 1;
    }
}

/// A row is `ID = (class, number) [reserved before] Variant { arguments } [reserved after];`.
macro_rules! methods {
    ($(
        $id:ident = $number:tt $([$before:ty])?
        $variant:ident $({ $($field:ident: $type:ty),* })? $([$($after:ty),*])?;
    )*) => {
        /// The IDs of all methods.
        pub mod id {
            $(pub const $id: super::MethodId = $number;)*
            pub const ALL: &[super::MethodId] = &[$($id),*];
        }

        /// A method with its arguments, except the reserved ones.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Method<'a> {
            $($variant $({ $($field: $type),* })?,)*
        }

        impl<'a> Method<'a> {
            pub fn id(&self) -> MethodId {
                match self {
                    $(Self::$variant { .. } => id::$id,)*
                }
            }

            /// # Errors
            /// The method is unknown, or the arguments are not its own.
            pub fn read(id: MethodId, arguments: &'a [u8]) -> Result<Self, Malformed> {
                let input = &mut Input { reader: Reader(arguments), flags: None };
                let method = match id {
                    $(id::$id => {
                        $(<$before as Argument<'a>>::read(input)?;)?
                        let method = Self::$variant $({ $($field: Argument::read(input)?),* })?;
                        $($(<$after as Argument<'a>>::read(input)?;)*)?
                        method
                    })*
                    _ => return Err(Malformed("unknown method")),
                };
                if !input.reader.0.is_empty() {
                    return Err(Malformed("a method has trailing bytes"));
                }
                Ok(method)
            }

            pub(crate) fn write(&self, out: &mut Vec<u8>) {
                let output = &mut Output { out, flags: 0 };
                match self {
                    $(Self::$variant $({ $($field),* })? => {
                        $(Argument::write(&<$before>::default(), output);)?
                        $($(Argument::write($field, output);)*)?
                        $($(Argument::write(&<$after>::default(), output);)*)?
                    })*
                }
            }
        }
    };
}

methods! {
    CONNECTION_START = (10, 10) ConnectionStart {
        major: u8, minor: u8, properties: Table, mechanisms: &'a [u8], locales: &'a [u8]
    };
    CONNECTION_START_OK = (10, 11) ConnectionStartOk {
        properties: Table, mechanism: &'a str, response: &'a [u8], locale: &'a str
    };
    CONNECTION_TUNE = (10, 30) ConnectionTune { channel_max: u16, frame_max: u32, heartbeat: u16 };
    CONNECTION_TUNE_OK = (10, 31) ConnectionTuneOk {
        channel_max: u16, frame_max: u32, heartbeat: u16
    };
    CONNECTION_OPEN = (10, 40) ConnectionOpen { virtual_host: &'a str } [&'a str, bool];
    CONNECTION_OPEN_OK = (10, 41) [&'a str] ConnectionOpenOk;
    CONNECTION_CLOSE = (10, 50) ConnectionClose {
        code: u16, text: &'a str, class: u16, method: u16
    };
    CONNECTION_CLOSE_OK = (10, 51) ConnectionCloseOk;
    CONNECTION_BLOCKED = (10, 60) ConnectionBlocked { reason: &'a str };
    CONNECTION_UNBLOCKED = (10, 61) ConnectionUnblocked;
    CONNECTION_UPDATE_SECRET = (10, 70) ConnectionUpdateSecret {
        secret: &'a [u8], reason: &'a str
    };
    CONNECTION_UPDATE_SECRET_OK = (10, 71) ConnectionUpdateSecretOk;

    CHANNEL_OPEN = (20, 10) [&'a str] ChannelOpen;
    CHANNEL_OPEN_OK = (20, 11) [&'a [u8]] ChannelOpenOk;
    CHANNEL_FLOW = (20, 20) ChannelFlow { active: bool };
    CHANNEL_FLOW_OK = (20, 21) ChannelFlowOk { active: bool };
    CHANNEL_CLOSE = (20, 40) ChannelClose { code: u16, text: &'a str, class: u16, method: u16 };
    CHANNEL_CLOSE_OK = (20, 41) ChannelCloseOk;

    ACCESS_REQUEST = (30, 10) AccessRequest { realm: &'a str, flags: u8 };
    ACCESS_REQUEST_OK = (30, 11) AccessRequestOk { ticket: u16 };

    EXCHANGE_DECLARE = (40, 10) [u16] ExchangeDeclare {
        exchange: &'a str, kind: &'a str, passive: bool, durable: bool, auto_delete: bool,
        internal: bool, no_wait: bool, arguments: Table
    };
    EXCHANGE_DECLARE_OK = (40, 11) ExchangeDeclareOk;
    EXCHANGE_DELETE = (40, 20) [u16] ExchangeDelete {
        exchange: &'a str, if_unused: bool, no_wait: bool
    };
    EXCHANGE_DELETE_OK = (40, 21) ExchangeDeleteOk;
    EXCHANGE_BIND = (40, 30) [u16] ExchangeBind {
        destination: &'a str, source: &'a str, routing_key: RoutingKey<'a>, no_wait: bool,
        arguments: Table
    };
    EXCHANGE_BIND_OK = (40, 31) ExchangeBindOk;
    EXCHANGE_UNBIND = (40, 40) [u16] ExchangeUnbind {
        destination: &'a str, source: &'a str, routing_key: RoutingKey<'a>, no_wait: bool,
        arguments: Table
    };
    EXCHANGE_UNBIND_OK = (40, 51) ExchangeUnbindOk;

    QUEUE_DECLARE = (50, 10) [u16] QueueDeclare {
        queue: &'a str, passive: bool, durable: bool, exclusive: bool, auto_delete: bool,
        no_wait: bool, arguments: Table
    };
    QUEUE_DECLARE_OK = (50, 11) QueueDeclareOk { queue: &'a str, messages: u32, consumers: u32 };
    QUEUE_BIND = (50, 20) [u16] QueueBind {
        queue: &'a str, exchange: &'a str, routing_key: RoutingKey<'a>, no_wait: bool,
        arguments: Table
    };
    QUEUE_BIND_OK = (50, 21) QueueBindOk;
    QUEUE_PURGE = (50, 30) [u16] QueuePurge { queue: &'a str, no_wait: bool };
    QUEUE_PURGE_OK = (50, 31) QueuePurgeOk { messages: u32 };
    QUEUE_DELETE = (50, 40) [u16] QueueDelete {
        queue: &'a str, if_unused: bool, if_empty: bool, no_wait: bool
    };
    QUEUE_DELETE_OK = (50, 41) QueueDeleteOk { messages: u32 };
    QUEUE_UNBIND = (50, 50) [u16] QueueUnbind {
        queue: &'a str, exchange: &'a str, routing_key: RoutingKey<'a>, arguments: Table
    };
    QUEUE_UNBIND_OK = (50, 51) QueueUnbindOk;

    BASIC_QOS = (60, 10) BasicQos { prefetch_size: u32, prefetch_count: u16, global: bool };
    BASIC_QOS_OK = (60, 11) BasicQosOk;
    BASIC_CONSUME = (60, 20) [u16] BasicConsume {
        queue: &'a str, consumer_tag: &'a str, no_local: bool, no_ack: bool, exclusive: bool,
        no_wait: bool, arguments: Table
    };
    BASIC_CONSUME_OK = (60, 21) BasicConsumeOk { consumer_tag: &'a str };
    BASIC_CANCEL = (60, 30) BasicCancel { consumer_tag: &'a str, no_wait: bool };
    BASIC_CANCEL_OK = (60, 31) BasicCancelOk { consumer_tag: &'a str };
    BASIC_PUBLISH = (60, 40) [u16] BasicPublish {
        exchange: &'a str, routing_key: RoutingKey<'a>, mandatory: bool, immediate: bool
    };
    BASIC_RETURN = (60, 50) BasicReturn {
        code: u16, text: &'a str, exchange: &'a str, routing_key: RoutingKey<'a>
    };
    BASIC_DELIVER = (60, 60) BasicDeliver {
        consumer_tag: &'a str, delivery_tag: u64, redelivered: bool, exchange: &'a str,
        routing_key: RoutingKey<'a>
    };
    BASIC_GET = (60, 70) [u16] BasicGet { queue: &'a str, no_ack: bool };
    BASIC_GET_OK = (60, 71) BasicGetOk {
        delivery_tag: u64, redelivered: bool, exchange: &'a str, routing_key: RoutingKey<'a>,
        messages: u32
    };
    BASIC_GET_EMPTY = (60, 72) [&'a str] BasicGetEmpty;
    BASIC_ACK = (60, 80) BasicAck { delivery_tag: u64, multiple: bool };
    BASIC_REJECT = (60, 90) BasicReject { delivery_tag: u64, requeue: bool };
    BASIC_RECOVER_ASYNC = (60, 100) BasicRecoverAsync { requeue: bool };
    BASIC_RECOVER = (60, 110) BasicRecover { requeue: bool };
    BASIC_RECOVER_OK = (60, 111) BasicRecoverOk;
    BASIC_NACK = (60, 120) BasicNack { delivery_tag: u64, multiple: bool, requeue: bool };

    CONFIRM_SELECT = (85, 10) ConfirmSelect { no_wait: bool };
    CONFIRM_SELECT_OK = (85, 11) ConfirmSelectOk;

    TX_SELECT = (90, 10) TxSelect;
    TX_SELECT_OK = (90, 11) TxSelectOk;
    TX_COMMIT = (90, 20) TxCommit;
    TX_COMMIT_OK = (90, 21) TxCommitOk;
    TX_ROLLBACK = (90, 30) TxRollback;
    TX_ROLLBACK_OK = (90, 31) TxRollbackOk;
}
