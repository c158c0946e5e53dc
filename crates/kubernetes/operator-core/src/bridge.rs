//! KafkaBridge, which Ottla does not have: the resource says what to use instead.

use crate::kinds::KindInfo;
use crate::{Controller, Kind, Pass, Step, Stop};

pub const KIND: Kind = &KindInfo::strimzi("KafkaBridge", "kafkabridges");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

fn reconcile(_: &Pass<'_>) -> Step {
    Err(Stop::not_ready(
        "NotSupported",
        "the HTTP API of Strimzi's bridge is not implemented; Ottla's REST Proxy has Confluent's \
         API: set spec.ottla.restProxy in the Kafka",
    ))
}
