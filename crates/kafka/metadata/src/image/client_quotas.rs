//! Client quotas in the image.

use std::collections::BTreeMap;

use sorting::CollectMap as _;
use wire::Str;
use wire::stored::metadata::{ClientQuotaRecord, client_quota_record::EntityData};

use crate::shared_tree::SharedTree;

/// The users and clients that a quota limits: entity types (`user`, `client-id`, `ip`) with their
/// names. `None` stands for the default entity.
pub type QuotaEntity = BTreeMap<Str, Option<Str>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotasImage {
    /// The quotas by entity. An entity without quotas is not in the map.
    pub entities: SharedTree<QuotaEntity, BTreeMap<Str, f64>>,
}

impl ClientQuotasImage {
    /// Applies a record and returns the entity that it changes.
    pub(crate) fn replay(&mut self, record: &ClientQuotaRecord) -> QuotaEntity {
        let entity: QuotaEntity = record
            .entity
            .iter()
            .map(|part| (part.entity_type.detach(), part.entity_name.as_ref().map(Str::detach)))
            .collect_map();
        let mut quotas = self.entities.get(&entity).cloned().unwrap_or_default();
        if record.remove {
            quotas.remove(record.key.as_str());
        } else {
            quotas.insert(record.key.detach(), record.value);
        }
        if quotas.is_empty() {
            self.entities.remove(&entity);
        } else {
            self.entities.insert(entity.clone(), quotas);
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
