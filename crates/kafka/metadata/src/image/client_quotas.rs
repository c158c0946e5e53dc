//! Client quotas in the image.

use std::collections::BTreeMap;

use sorting::CollectMap as _;
use wire::Str;
use wire::stored::metadata::{ClientQuotaRecord, client_quota_record::EntityData};

/// The users and clients that a quota limits: entity types (`user`, `client-id`, `ip`) with their
/// names. `None` stands for the default entity.
pub type QuotaEntity = BTreeMap<Str, Option<Str>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotasImage {
    /// The quotas by entity. An entity without quotas is not in the map.
    pub entities: BTreeMap<QuotaEntity, BTreeMap<Str, f64>>,
}

impl ClientQuotasImage {
    /// Applies a record and returns the entity that it changes.
    pub(crate) fn replay(&mut self, record: &ClientQuotaRecord) -> QuotaEntity {
        let entity: QuotaEntity = record
            .entity
            .iter()
            .map(|part| (part.entity_type.detach(), part.entity_name.as_ref().map(Str::detach)))
            .collect_map();
        if record.remove {
            if let Some(quotas) = self.entities.get_mut(&entity) {
                quotas.remove(record.key.as_str());
                if quotas.is_empty() {
                    self.entities.remove(&entity);
                }
            }
        } else {
            let quotas = self.entities.entry(entity.clone()).or_default();
            quotas.insert(record.key.detach(), record.value);
        }
        entity
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = ClientQuotaRecord> {
        self.entities.iter().flat_map(|(entity, quotas)| {
            quotas.iter().map(|(key, value)| ClientQuotaRecord {
                entity: entity
                    .iter()
                    .map(|(entity_type, entity_name)| EntityData {
                        entity_type: entity_type.clone(),
                        entity_name: entity_name.clone(),
                        ..EntityData::default()
                    })
                    .collect(),
                key: key.clone(),
                value: *value,
                remove: false,
                ..ClientQuotaRecord::default()
            })
        })
    }
}
