//! The context of one event, and its effects.

use super::part::Part;
use super::settings::GroupSettings;
use crate::cluster::Cluster;

/// What a group needs while it handles one event.
#[derive(Clone, Copy)]
pub(crate) struct StreamsContext<'a> {
    pub(crate) settings: &'a GroupSettings,
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) now_ms: i64,
}

/// The change of the task revocation timer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RevocationTimer {
    #[default]
    Keep,
    Start {
        after_ms: i64,
    },
    Stop,
}

/// The change of the member's session timer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SessionTimer {
    #[default]
    Restart,
    /// A static member has left, and has the rest of its session to rejoin.
    Keep,
    Stop,
}

/// The effects of a heartbeat, besides its response.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) parts: Vec<Part>,
    pub(crate) revocation_timer: RevocationTimer,
    pub(crate) session_timer: SessionTimer,
    /// The initial rebalance delay.
    pub(crate) initial_delay_ms: Option<i32>,
}
