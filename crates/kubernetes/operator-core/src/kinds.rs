//! The kinds of Kubernetes objects that the operator reads or writes.

/// A kind of object.
pub type Kind = &'static KindInfo;

/// Which objects of a kind are in the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cached {
    /// All of them: the custom resources.
    All,
    /// Those that the operator has created.
    Managed,
    /// Those that the operator has created. Changes to the others are noticed too, so that a
    /// resource that has fetched one is reconciled again.
    ManagedAndChanges,
    /// None; they can only be fetched.
    Never,
}

/// How the API server knows a kind.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KindInfo {
    pub name: &'static str,
    /// Empty for the core group.
    pub group: &'static str,
    /// For custom resources the driver uses the version that the API server prefers.
    pub version: &'static str,
    pub plural: &'static str,
    pub cached: Cached,
    pub is_namespaced: bool,
    /// The operator also runs without permissions for it, as with the RBAC rules of an older chart.
    pub is_optional: bool,
}

impl KindInfo {
    /// A custom resource of Strimzi's API.
    pub const fn strimzi(name: &'static str, plural: &'static str) -> Self {
        Self { cached: Cached::All, ..Self::managed("kafka.strimzi.io", name, plural) }
    }

    /// A custom resource that only Ottla has.
    pub const fn ottla(name: &'static str, plural: &'static str) -> Self {
        Self { cached: Cached::All, ..Self::managed("ottla.io", name, plural) }
    }

    /// A kind that the operator creates.
    pub const fn managed(group: &'static str, name: &'static str, plural: &'static str) -> Self {
        Self {
            name,
            group,
            version: "v1",
            plural,
            cached: Cached::Managed,
            is_namespaced: true,
            is_optional: false,
        }
    }

    #[must_use]
    pub const fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    const fn referenced(name: &'static str, plural: &'static str) -> Self {
        Self { cached: Cached::ManagedAndChanges, ..Self::managed("", name, plural) }
    }

    pub fn api_version(&self) -> String {
        match self.group {
            "" => self.version.to_owned(),
            group => format!("{group}/{}", self.version),
        }
    }
}

pub const KAFKA: Kind = &KindInfo::strimzi("Kafka", "kafkas");
pub const NODE_POOL: Kind = &KindInfo::strimzi("KafkaNodePool", "kafkanodepools");

pub const CLAIM: Kind = &KindInfo::managed("", "PersistentVolumeClaim", "persistentvolumeclaims");
pub const CONFIG_MAP: Kind = &KindInfo::referenced("ConfigMap", "configmaps");
pub const CRON_JOB: Kind = &KindInfo::managed("batch", "CronJob", "cronjobs");
pub const DISRUPTION_BUDGET: Kind =
    &KindInfo::managed("policy", "PodDisruptionBudget", "poddisruptionbudgets");
pub const INGRESS: Kind = &KindInfo::managed("networking.k8s.io", "Ingress", "ingresses");
pub const JOB: Kind = &KindInfo::managed("batch", "Job", "jobs");
pub const NETWORK_POLICY: Kind =
    &KindInfo::managed("networking.k8s.io", "NetworkPolicy", "networkpolicies");
pub const NODE: Kind = &KindInfo {
    cached: Cached::Never,
    is_namespaced: false,
    ..KindInfo::managed("", "Node", "nodes")
};
pub const POD: Kind = &KindInfo::managed("", "Pod", "pods");
/// Watched only on OpenShift.
pub const ROUTE: Kind = &KindInfo::managed("route.openshift.io", "Route", "routes").optional();
pub const SECRET: Kind = &KindInfo::referenced("Secret", "secrets");
pub const SERVICE: Kind = &KindInfo::managed("", "Service", "services");
pub const SERVICE_ACCOUNT: Kind = &KindInfo::managed("", "ServiceAccount", "serviceaccounts");
pub const STATEFUL_SET: Kind = &KindInfo::managed("apps", "StatefulSet", "statefulsets");

/// The kinds that have no controller here.
const BUILT_IN: &[Kind] = &[
    CLAIM,
    CONFIG_MAP,
    CRON_JOB,
    DISRUPTION_BUDGET,
    INGRESS,
    JOB,
    NETWORK_POLICY,
    NODE,
    POD,
    ROUTE,
    SECRET,
    SERVICE,
    SERVICE_ACCOUNT,
    STATEFUL_SET,
];

/// Returns every kind that the operator knows.
pub fn all() -> Vec<Kind> {
    let custom = crate::CONTROLLERS.iter().map(|controller| controller.kind);
    let mut all: Vec<Kind> = custom.collect();
    all.extend(BUILT_IN);
    all.sort_unstable();
    all.dedup();
    all
}
