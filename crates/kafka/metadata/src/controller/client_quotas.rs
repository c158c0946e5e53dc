//! AlterClientQuotas: limits for users, client ids and IP addresses (kafka-semantics 174 to 183).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use wire::Str;
use wire::stored::metadata::client_quota_record::EntityData;
use wire::stored::metadata::{ClientQuotaRecord, MetadataRecord};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision, check_record_count};
use crate::image::QuotaEntity;

/// The entity types of quotas.
const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

/// A quota that must be a whole number may differ from one by this much.
const FRACTION_MAX: f64 = 1e-6;

/// A request to change quotas.
#[derive(Clone, Debug, Default)]
pub struct AlterClientQuotas {
    pub alterations: Vec<AlterQuota>,
    /// Names of `ip` entities that are neither IP addresses nor host names known to resolve. The
    /// machine cannot resolve names, so the driver does it.
    pub unresolved: BTreeSet<Str>,
    /// True if the request only checks the changes.
    pub validate_only: bool,
}

/// The changes for one entity.
#[derive(Clone, Debug)]
pub struct AlterQuota {
    pub entity: QuotaEntity,
    /// The names of the quotas and their new values; `None` removes a quota.
    pub ops: Vec<(Str, Option<f64>)>,
}

pub type AlterClientQuotasResult = Vec<(QuotaEntity, Result<()>)>;

/// The kind of number that a quota must be.
#[derive(Clone, Copy, Debug)]
enum Number {
    Int,
    Long,
    Double,
}

impl Controller {
    /// Changes quotas. All changes for an entity are made, or none.
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn alter_client_quotas(
        &self,
        request: &AlterClientQuotas,
    ) -> Result<Decision<AlterClientQuotasResult>> {
        let mut records = Vec::new();
        let mut results: BTreeMap<&QuotaEntity, Result<()>> = BTreeMap::new();
        for alteration in &request.alterations {
            let entity = &alteration.entity;
            // As in Kafka, the second mention of an entity fails, while the first one may succeed.
            let altered = if results.contains_key(entity) {
                Err(duplicate(entity))
            } else {
                self.alter_quota(alteration, &request.unresolved)
            };
            results.insert(entity, altered.map(|mut new| records.append(&mut new)));
        }
        check_record_count(&records)?;
        if request.validate_only {
            records.clear();
        }
        let results = results.into_iter().map(|(entity, result)| (entity.clone(), result));
        Ok(Decision::atomic(records, results.collect()))
    }

    fn alter_quota(
        &self,
        AlterQuota { entity, ops }: &AlterQuota,
        unresolved: &BTreeSet<Str>,
    ) -> Result<Vec<MetadataRecord>> {
        let mut wanted = BTreeMap::new();
        for (key, value) in ops {
            if wanted.insert(key, *value).is_some() {
                return Err(duplicate(entity));
            }
        }
        check_entity(entity)?;
        let number_of = quotas_of(entity, unresolved)?;
        let current = self.image.client_quotas.entities.get(entity);
        let mut records = Vec::new();
        for (key, value) in wanted {
            let current = current.and_then(|quotas| quotas.get(key));
            let is_change = match value {
                None => current.is_some(),
                Some(value) => {
                    let number = number_of(key)
                        .ok_or_else(|| invalid(format!("Invalid configuration key {key}")))?;
                    check_value(key, value, number)?;
                    current.is_none_or(|current| current.to_bits() != value.to_bits())
                }
            };
            if is_change {
                records.push(record(entity, key, value));
            }
        }
        Ok(records)
    }
}

fn invalid(text: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Reason::InvalidRequest, text)
}

fn duplicate(entity: &QuotaEntity) -> Error {
    let mut text = String::from("Ignoring duplicate entity ClientQuotaEntity(entries={");
    for (index, (kind, name)) in entity.iter().enumerate() {
        let separator = if index > 0 { ", " } else { "" };
        let name = name.as_ref().map_or("null", Str::as_str);
        // Writing to a string cannot fail.
        let _ = write!(text, "{separator}{kind}={name}");
    }
    invalid(text + "})")
}

/// Checks that the entity types are known and the names are not empty.
fn check_entity(entity: &QuotaEntity) -> Result<()> {
    if entity.is_empty() {
        return Err(invalid("Invalid empty client quota entity"));
    }
    for (kind, name) in entity {
        if ![USER, CLIENT_ID, IP].contains(&kind.as_str()) {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_ref().is_some_and(|name| name.is_empty()) {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
    }
    Ok(())
}

/// Returns the quotas that an entity can have, with the kind of number of each.
fn quotas_of(
    entity: &QuotaEntity,
    unresolved: &BTreeSet<Str>,
) -> Result<fn(&str) -> Option<Number>> {
    match entity.get(IP) {
        None => Ok(|key| match key {
            "producer_byte_rate" | "consumer_byte_rate" => Some(Number::Long),
            "request_percentage" | "controller_mutation_rate" => Some(Number::Double),
            _ => None,
        }),
        Some(_) if entity.len() > 1 => Err(invalid(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or \
             ClientId",
        )),
        Some(Some(name)) if unresolved.contains(name) => {
            Err(invalid(format!("{name} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(|key| match key {
            "connection_creation_rate" => Some(Number::Int),
            _ => None,
        }),
    }
}

fn check_value(key: &str, value: f64, number: Number) -> Result<()> {
    // Unlike Kafka 4.4, a percentage or a mutation rate may be infinite, which means no limit.
    if value.is_nan() || (value.is_infinite() && !matches!(number, Number::Double)) {
        return Err(invalid(format!("Quota {key} must be a finite number")));
    }
    if value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    let (max, kind) = match number {
        Number::Double => return Ok(()),
        Number::Int => (f64::from(i32::MAX), "an INT"),
        Number::Long => (i64::MAX as f64, "a LONG"),
    };
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {kind}.")));
    }
    if value % 1.0 > FRACTION_MAX {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

fn record(entity: &QuotaEntity, key: &Str, value: Option<f64>) -> MetadataRecord {
    let entity = entity.iter().map(|(kind, name)| EntityData {
        entity_type: kind.clone(),
        entity_name: name.clone(),
        ..EntityData::default()
    });
    MetadataRecord::ClientQuota(ClientQuotaRecord {
        entity: entity.collect(),
        key: key.clone(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..ClientQuotaRecord::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fractional_quota_may_be_infinite() {
        assert!(check_value("request_percentage", f64::INFINITY, Number::Double).is_ok());
        assert!(check_value("request_percentage", f64::NAN, Number::Double).is_err());
        assert!(check_value("producer_byte_rate", f64::INFINITY, Number::Long).is_err());
    }
}
