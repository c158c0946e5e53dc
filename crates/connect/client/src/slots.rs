//! The replication slots of a connector, which is an extension of Ottla.

use serde::{Deserialize, Serialize};

/// What the connectors of one name have in their databases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectorSlots {
    /// The database copy whose source the connector is.
    pub copy: Option<String>,
    pub slots: Vec<ConnectorSlot>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectorSlot {
    pub name: String,
    /// Its name with its database: `debezium in db:5432/shop`.
    pub identity: String,
    /// Whether a connector of this name has created it. No other slot is ever dropped.
    pub is_own: bool,
    /// Whether it is that of the existing connector, and not of a deleted one.
    pub is_in_use: bool,
}

impl ConnectorSlot {
    /// Why a slot that is not the connector's own stays, and how to drop it.
    pub fn manual_advice(&self) -> String {
        format!(
            "the connector is not known to have created it. If nothing else reads it, run SELECT \
             pg_drop_replication_slot('{}') in that database",
            self.name.replace('\'', "''")
        )
    }
}
