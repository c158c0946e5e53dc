//! How things are shown: what they are, where they are, and what else there is of them.

use serde_json::{Value, json};

use crate::call::Call;
use crate::error::Error;

/// Where the things of a cluster are shown.
pub(super) struct ClusterLinks {
    base: String,
    pub(super) cluster_id: String,
}

impl ClusterLinks {
    /// The cluster that a request names, which must be the one behind this proxy.
    pub(super) async fn of(call: &Call) -> Result<Self, Error> {
        let cluster_id = call.proxy.cluster_id().await?.to_owned();
        if call.argument(0) != cluster_id {
            let what = format!("Cluster {} cannot be found.", call.argument(0));
            return Err(Error::new(404, what));
        }
        Ok(Self { base: call.base.clone(), cluster_id })
    }

    pub(super) fn new(base: &str, cluster_id: &str) -> Self {
        Self { base: base.to_owned(), cluster_id: cluster_id.to_owned() }
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/v3/clusters/{}{path}", self.base, self.cluster_id)
    }

    /// A link to something else.
    pub(super) fn link(&self, path: &str) -> Value {
        json!({"related": self.url(path)})
    }

    /// One thing. `name` is its name after that of the cluster.
    pub(super) fn one(&self, kind: &str, path: &str, name: &str, mut fields: Value) -> Value {
        if let Value::Object(fields) = &mut fields {
            let resource = format!("crn:///kafka={}{name}", self.cluster_id);
            fields.insert("kind".to_owned(), format!("Kafka{kind}").into());
            let metadata = json!({"self": self.url(path), "resource_name": resource});
            fields.insert("metadata".to_owned(), metadata);
            fields.insert("cluster_id".to_owned(), self.cluster_id.clone().into());
        }
        fields
    }

    pub(super) fn list(&self, kind: &str, path: &str, data: Vec<Value>) -> Value {
        let metadata = json!({"self": self.url(path), "next": null});
        json!({"kind": format!("Kafka{kind}List"), "metadata": metadata, "data": data})
    }
}
