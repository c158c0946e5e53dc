//! Reads the spec of a KafkaNodePool.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Field;
use crate::pod::{Metadata, PodTemplate};

const REPLICAS_MAX: i64 = 500;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roles {
    pub(crate) broker: bool,
    pub(crate) controller: bool,
}

impl Roles {
    pub(crate) fn names(self) -> Vec<&'static str> {
        let all = [(self.broker, "broker"), (self.controller, "controller")];
        all.into_iter().filter_map(|(has, name)| has.then_some(name)).collect()
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self {
            broker: self.broker || other.broker,
            controller: self.controller || other.controller,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Volume {
    /// `data`, or `data-ID` in JBOD.
    pub(crate) name: String,
    pub(crate) is_persistent: bool,
    /// The size of a claim, or the limit of an ephemeral volume.
    pub(crate) size: Option<String>,
    pub(crate) class: Option<String>,
    pub(crate) attributes_class: Option<String>,
    pub(crate) selector: Option<Value>,
    pub(crate) deletes_claim: bool,
    pub(crate) has_metadata: bool,
}

impl Volume {
    pub(crate) fn mount_path(&self) -> String {
        format!("/var/lib/kafka/{}", self.name)
    }
}

/// The resources and templates of nodes. A pool's replace the Kafka's.
#[derive(Clone, Default)]
pub(crate) struct NodeTemplate {
    pub(crate) resources: Value,
    has_template: bool,
    pub(crate) pod: PodTemplate,
    pub(crate) claim: Metadata,
    pub(crate) service: Metadata,
    pub(crate) ingress: Metadata,
    pub(crate) route: Metadata,
}

impl NodeTemplate {
    pub(super) fn read(spec: &Field<'_>) -> Self {
        spec.get("jvmOptions").ignore("there is no JVM");
        let template = spec.get("template");
        Self {
            resources: spec.get("resources").object(),
            has_template: template.is_set(),
            pod: PodTemplate::read(&template.get("pod"), &template.get("kafkaContainer")),
            claim: Metadata::of_template(&template.get("persistentVolumeClaim")),
            service: Metadata::of_template(&template.get("perPodService")),
            ingress: Metadata::of_template(&template.get("perPodIngress")),
            route: Metadata::of_template(&template.get("perPodRoute")),
        }
    }

    pub(crate) fn inherit(&mut self, kafka: &Self) {
        let resources = if self.resources.is_null() { &kafka.resources } else { &self.resources };
        let template = if self.has_template { &*self } else { kafka };
        *self = Self { resources: resources.clone(), ..template.clone() };
    }
}

pub(crate) struct Pool {
    pub(crate) replicas: usize,
    pub(crate) roles: Roles,
    /// Exactly one of them has the metadata log.
    pub(crate) volumes: Vec<Volume>,
    pub(crate) template: NodeTemplate,
}

impl Pool {
    pub(crate) fn read(spec: &Field<'_>) -> Self {
        let (field, mut roles) = (spec.get("roles").required(), Roles::default());
        for role in field.items().iter().filter_map(|role| role.one_of(&["broker", "controller"])) {
            roles.broker |= role == "broker";
            roles.controller |= role == "controller";
        }
        if field.is_set() && roles == Roles::default() {
            field.error("must contain broker or controller");
        }
        Self {
            replicas: spec.get("replicas").required().int(0..=REPLICAS_MAX).unwrap_or(0) as usize,
            roles,
            volumes: read_storage(&spec.get("storage").required()),
            template: NodeTemplate::read(spec),
        }
    }

    /// Rejects a change of storage that would leave data behind.
    pub(crate) fn check_change(&self, old: &Self) -> Result<(), String> {
        for old in &old.volumes {
            let change = match self.volumes.iter().find(|new| new.name == old.name) {
                None => "removes",
                Some(new) if new.is_persistent != old.is_persistent => "changes the type of",
                Some(new) if old.has_metadata && !new.has_metadata => "takes the metadata log from",
                Some(_) => continue,
            };
            return Err(format!(
                "spec.storage {change} the volume {}; add another pool and delete this one, which \
                 moves the data",
                old.name
            ));
        }
        Ok(())
    }
}

fn read_storage(field: &Field<'_>) -> Vec<Volume> {
    if !field.is_set() {
        return Vec::new();
    }
    if field.get("type").raw() != "jbod" {
        field.get("id").int(0..=i64::MAX);
        return vec![Volume { has_metadata: true, ..read_volume(field, "data".to_owned()) }];
    }
    let (list, mut volumes) = (field.get("volumes"), Vec::new());
    for item in list.items() {
        let id = item.get("id").required().int(0..=1_000).unwrap_or(0);
        volumes.push((id, read_volume(&item, format!("data-{id}"))));
    }
    volumes.sort_by_key(|(id, _)| *id);
    if volumes.is_empty() || volumes.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        list.error("must have at least one volume, each with its own id");
    }
    match (volumes.iter().filter(|(_, volume)| volume.has_metadata).count(), volumes.first_mut()) {
        (0, Some((_, first))) => first.has_metadata = true,
        (2.., _) => list.error("may have only one volume with kraftMetadata"),
        _ => {}
    }
    volumes.into_iter().map(|(_, volume)| volume).collect()
}

fn read_volume(field: &Field<'_>, name: String) -> Volume {
    let kind = field.get("type").required().one_of(&["persistent-claim", "ephemeral"]);
    let has_metadata = field.get("kraftMetadata").one_of(&["shared"]).is_some();
    let size = |field: Field<'_>| {
        let size = field.scalar();
        if size.as_deref().is_some_and(|size| crate::kafka::claims::bytes(size).is_none()) {
            field.error("must be a size such as 100Gi");
        }
        size
    };
    if kind != Some("persistent-claim") {
        return Volume {
            name,
            has_metadata,
            size: size(field.get("sizeLimit")),
            ..Volume::default()
        };
    }
    let selector = field.get("selector");
    Volume {
        name,
        is_persistent: true,
        size: size(field.get("size").required()),
        class: field.get("class").string(),
        attributes_class: field.get("volumeAttributesClass").string(),
        selector: selector.is_set().then(|| selector.map().into_iter().collect()),
        deletes_claim: field.get("deleteClaim").bool().unwrap_or(false),
        has_metadata,
    }
}
