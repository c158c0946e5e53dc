//! Decides what a controller writes when it becomes the active one.

use wire::Str;
use wire::stored::metadata::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord,
    FeatureLevelRecord, MetadataRecord,
};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision};
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, bootstrap_levels};
use crate::image::ResourceType;
use crate::{MetadataVersion, ReplayError, SecretReaders};

/// The first records of a new cluster: from `bootstrap.checkpoint`, or generated.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    records: Vec<MetadataRecord>,
    metadata_version: MetadataVersion,
}

impl Bootstrap {
    /// Returns the records that `format` writes by default (kafka-semantics 224).
    pub fn initial() -> Self {
        Self::at(MetadataVersion::INITIAL)
    }

    /// Returns the records that `format` writes with this `metadata.version`.
    pub fn at(metadata_version: MetadataVersion) -> Self {
        let own = (MetadataVersion::FEATURE_NAME, metadata_version.level());
        let levels = std::iter::once(own).chain(bootstrap_levels(metadata_version));
        let records = levels.map(|(name, feature_level)| {
            MetadataRecord::FeatureLevel(FeatureLevelRecord {
                name: Str::from(name),
                feature_level,
                ..FeatureLevelRecord::default()
            })
        });
        Self { records: records.collect(), metadata_version }
    }

    /// Takes the records of a `bootstrap.checkpoint`.
    ///
    /// # Errors
    /// The records do not set a `metadata.version`, or a level that this release does not support.
    pub fn from_records(records: Vec<MetadataRecord>) -> Result<Self, ReplayError> {
        for record in &records {
            if let MetadataRecord::FeatureLevel(record) = record {
                crate::features::check_supported(&record.name, record.feature_level)?;
            }
        }
        let level = feature_level(&records, MetadataVersion::FEATURE_NAME).unwrap_or(0);
        let metadata_version = MetadataVersion::from_level(level)
            .ok_or_else(|| ReplayError::unknown("metadata.version", level))?;
        Ok(Self { records, metadata_version })
    }

    pub fn records(&self) -> &[MetadataRecord] {
        &self.records
    }

    /// Returns the `metadata.version` that the records set.
    pub fn metadata_version(&self) -> MetadataVersion {
        self.metadata_version
    }
}

/// Returns the level that the last record for a feature sets.
fn feature_level(records: &[MetadataRecord], feature: &str) -> Option<i16> {
    let levels = records.iter().filter_map(|record| match record {
        MetadataRecord::FeatureLevel(record) if record.name == *feature => {
            Some(record.feature_level)
        }
        _ => None,
    });
    levels.last()
}

impl Controller {
    /// Returns the records that this controller appends first when it becomes active.
    ///
    /// An empty log gets the bootstrap records, within a metadata transaction if `metadata.version`
    /// supports these. A transaction that the previous controller left open is aborted.
    ///
    /// # Errors
    /// `UnknownServerError` if a transaction is open although `metadata.version` does not support
    /// any.
    pub fn activate(&self, bootstrap: &Bootstrap, is_in_transaction: bool) -> Result<Decision<()>> {
        let current = self.image.features.metadata_version;
        let version = current.unwrap_or(bootstrap.metadata_version);
        let has_transactions = version.is_metadata_transaction_supported();
        let mut records = Vec::new();
        if is_in_transaction {
            if !has_transactions {
                let text = format!(
                    "Detected in-progress metadata transaction, but the metadata.version {version} \
                     does not support transactions. Cannot continue."
                );
                return Err(Error::new(Reason::UnknownServerError, text));
            }
            records.push(MetadataRecord::AbortTransaction(AbortTransactionRecord {
                reason: Some(Str::from("Controller failover")),
                ..AbortTransactionRecord::default()
            }));
        }
        if current.is_some() {
            records.extend(self.secret_readers_record());
            return Ok(Decision::atomic(records, ()));
        }
        if has_transactions {
            records.push(MetadataRecord::BeginTransaction(BeginTransactionRecord {
                name: Some(Str::from("Bootstrap records")),
                ..BeginTransactionRecord::default()
            }));
        }
        records.extend(bootstrap.records.iter().cloned());
        records.extend(self.secret_readers_record());
        if feature_level(&bootstrap.records, ELIGIBLE_LEADER_REPLICAS_VERSION) > Some(0) {
            records.push(MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                resource_name: Str::new(),
                name: Str::from("min.insync.replicas"),
                value: Some(self.static_min_isr()),
                ..ConfigRecord::default()
            }));
        }
        if has_transactions {
            records.push(MetadataRecord::EndTransaction(EndTransactionRecord::default()));
            return Ok(Decision::of(records, ()));
        }
        Ok(Decision::atomic(records, ()))
    }

    fn secret_readers_record(&self) -> Option<MetadataRecord> {
        let config = &self.settings.server;
        if config.text_of("authorizer.class.name").trim().is_empty()
            && self.image.acls.acls.iter().next().is_none()
        {
            return None;
        }
        let node_id = config.node.node_id.to_string();
        SecretReaders::of_node(&self.image, &node_id, config.static_config())
            .first_list(&self.image)
    }
}
