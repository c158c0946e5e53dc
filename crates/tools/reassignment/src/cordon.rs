//! Keeps new replicas away from a broker (KIP-1066).

use client_core::{Admin, ConfigChange, Error};
use wire::{ErrorCode, Str};

const BROKER: i8 = 4;
const CORDONED: Str = Str::from_static("cordoned.log.dirs");

/// Cordons all directories of a running broker, or lifts that.
///
/// # Errors
/// The broker is down, or older than Kafka 4.3.
pub async fn set_cordon(admin: &Admin, node: i32, is_cordoned: bool) -> Result<(), Error> {
    let change =
        if is_cordoned { ConfigChange::Set(Str::from_static("*")) } else { ConfigChange::Delete };
    admin.alter_configs(BROKER, &Str::from(node.to_string()), vec![(CORDONED, change)]).await
}

/// Lifts the cordon of a broker that has stopped, so that a later one with its id gets replicas.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn uncordon_absent(admin: &Admin, node: i32) -> Result<(), Error> {
    // This connects to a controller, which the caller's client would then take for any broker.
    let admin = Admin::new(&admin.cluster().separate());
    match admin.alter_configs_of_absent_broker(node, vec![(CORDONED, ConfigChange::Delete)]).await {
        // Servers that refuse this have not cordoned it either.
        Err(Error::Refused { code: ErrorCode::InvalidConfig, .. }) => Ok(()),
        result => result,
    }
}
