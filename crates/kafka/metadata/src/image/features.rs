//! The finalized features in the image.

use std::collections::BTreeMap;

use wire::Str;
use wire::stored::metadata::FeatureLevelRecord;

use crate::error::Result;
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, KRAFT_VERSION, check_supported};
use crate::{MetadataVersion, RecordOptions};

/// The finalized level of every feature except `kraft.version`, which the quorum stores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeaturesImage {
    /// `None` until the bootstrap records are written.
    pub metadata_version: Option<MetadataVersion>,
    /// The other features by name. Features at level 0 are not in the map.
    pub finalized: BTreeMap<Str, i16>,
}

impl FeaturesImage {
    /// Returns `metadata.version`, or the oldest version while the log is empty.
    pub fn metadata_version_or_minimum(&self) -> MetadataVersion {
        self.metadata_version.unwrap_or(MetadataVersion::MINIMUM)
    }

    /// Returns the finalized level of a feature; 0 if it is off or unknown.
    pub fn level(&self, feature: &str) -> i16 {
        match feature {
            MetadataVersion::FEATURE_NAME => {
                self.metadata_version.map_or(0, MetadataVersion::level)
            }
            feature => self.finalized.get(feature).copied().unwrap_or(0),
        }
    }

    /// Tells whether partitions have eligible leader replicas (kafka-semantics 55).
    pub fn is_elr_enabled(&self) -> bool {
        self.level(ELIGIBLE_LEADER_REPLICAS_VERSION) >= 1
    }

    /// Returns all finalized features with their levels, `metadata.version` first.
    pub fn levels(&self) -> impl Iterator<Item = (&str, i16)> {
        let metadata_version =
            self.metadata_version.map(|v| (MetadataVersion::FEATURE_NAME, v.level()));
        let others = self.finalized.iter().map(|(name, level)| (name.as_str(), *level));
        metadata_version.into_iter().chain(others)
    }

    /// Returns the features that decide in which versions records are written.
    pub fn record_options(&self) -> RecordOptions {
        RecordOptions {
            metadata_version: self.metadata_version_or_minimum(),
            is_elr_enabled: self.is_elr_enabled(),
        }
    }

    pub(crate) fn replay(&mut self, record: &FeatureLevelRecord) -> Result<()> {
        match record.name.as_str() {
            MetadataVersion::FEATURE_NAME => {
                check_supported(MetadataVersion::FEATURE_NAME, record.feature_level)?;
                self.metadata_version = MetadataVersion::from_level(record.feature_level);
            }
            // Some releases wrote this record by mistake. The level comes from the quorum's control
            // records.
            KRAFT_VERSION => {}
            name if record.feature_level == 0 => {
                self.finalized.remove(name);
            }
            _ => {
                self.finalized.insert(record.name.detach(), record.feature_level);
            }
        }
        Ok(())
    }
}
