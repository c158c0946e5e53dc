//! Requests to the Kubernetes API server, in JSON.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Env;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions,
};
use kube::core::Request;
use kube::core::params::GetParams;
use kube::{Client, Resource as _};
use operator_core::{Failure, Key, Kind, Write, kinds, labels};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Semaphore;

const IN_FLIGHT_MAX: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(30);
/// The reason of a failure with the status 404.
pub(crate) const NOT_FOUND: &str = "NotFound";
const API_ERROR: &str = "ApiServerError";

type Built = Result<http::Request<Vec<u8>>, kube::core::request::Error>;

pub(crate) struct Api {
    env: Env,
    pub(crate) client: Client,
    /// The preferred version of each API group, from discovery.
    versions: Mutex<BTreeMap<String, String>>,
    room: Semaphore,
    /// Requests other than watches and the lease.
    pub(crate) requests: AtomicU64,
}

impl Api {
    pub(crate) fn new(env: &Env, client: Client) -> Self {
        let (versions, room) = (Mutex::default(), Semaphore::new(IN_FLIGHT_MAX));
        Self { env: env.clone(), client, versions, room, requests: AtomicU64::new(0) }
    }

    /// Learns the versions of the API groups, and returns whether Strimzi is installed.
    pub(crate) async fn discover(&self) -> Result<bool, Failure> {
        let list = self.send(Request::new("").get("apis", &GetParams::default())).await?;
        let version = |group: &Value| {
            let version = group["preferredVersion"]["version"].as_str()?;
            Some((group["name"].as_str()?.to_owned(), version.to_owned()))
        };
        let groups = operator_core::json::items(&list["groups"]);
        let mut versions = self.versions.lock();
        *versions = groups.iter().filter_map(version).collect();
        // Strimzi 0.49 to 0.51 prefer v1, whose schemas drop the fields that only v1beta2 has.
        let strimzi = groups.iter().find(|group| group["name"] == "core.strimzi.io");
        let served =
            strimzi.map_or(&[][..], |group| operator_core::json::items(&group["versions"]));
        if served.iter().any(|it| it["version"] == "v1beta2") {
            versions.insert("kafka.strimzi.io".to_owned(), "v1beta2".to_owned());
        }
        Ok(versions.contains_key("core.strimzi.io"))
    }

    /// Tells whether the last discovery has found an API group.
    pub(crate) fn serves(&self, group: &str) -> bool {
        self.versions.lock().contains_key(group)
    }

    pub(crate) fn resource(&self, kind: Kind) -> ApiResource {
        let versions = self.versions.lock();
        let preferred = versions.get(kind.group).filter(|_| kind.cached == kinds::Cached::All);
        let version = preferred.map_or(kind.version, String::as_str);
        let gvk = kube::api::GroupVersionKind::gvk(kind.group, version, kind.name);
        ApiResource::from_gvk_with_plural(&gvk, kind.plural)
    }

    pub(crate) fn collection(&self, kind: Kind, namespace: &str) -> Request {
        let namespace = kind.is_namespaced.then_some(namespace);
        Request::new(DynamicObject::url_path(&self.resource(kind), namespace))
    }

    /// Returns null if there is no such object.
    pub(crate) async fn get(&self, key: &Key) -> Result<Value, Failure> {
        let collection = self.collection(key.kind, &key.namespace);
        match self.send(collection.get(&key.name, &GetParams::default())).await {
            Err(failure) if failure.reason == NOT_FOUND => Ok(Value::Null),
            found => found,
        }
    }

    /// Creates an object, or only checks it.
    pub(crate) async fn create(
        &self,
        kind: Kind,
        namespace: &str,
        object: &Value,
        dry_run: bool,
    ) -> Result<(), Failure> {
        let collection = self.collection(kind, namespace);
        let (params, body) = (PostParams { dry_run, field_manager: None }, object.to_string());
        let request = collection.create(&params, body.into_bytes()).map(|mut request| {
            // As in `write`, an unknown field is an error.
            if let Ok(uri) = format!("{}&fieldValidation=Strict", request.uri()).parse() {
                *request.uri_mut() = uri;
            }
            request
        });
        self.send(request).await.map(drop)
    }

    /// Returns the object as it is afterwards; null if it is gone.
    pub(crate) async fn write(&self, key: &Key, write: &Write) -> Result<Value, Failure> {
        let (collection, name) = (self.collection(key.kind, &key.namespace), &key.name);
        let manager = Some(labels::OPERATOR.to_owned());
        let params = PatchParams { field_manager: manager, ..PatchParams::default() };
        let request = match write {
            // Strict, so that a typing error in a template is reported instead of dropped.
            Write::Apply(object) => {
                collection.patch(name, &params.force().validation_strict(), &Patch::Apply(object))
            }
            Write::Patch(patch) => collection.patch(name, &params, &Patch::Merge(patch)),
            Write::PatchStatus(patch) => {
                collection.patch_subresource("status", name, &params, &Patch::Merge(patch))
            }
            Write::Delete(uid) => {
                let preconditions =
                    Preconditions { uid: Some(uid.clone()), resource_version: None };
                collection.delete(name, &DeleteParams::background().preconditions(preconditions))
            }
        };
        match (write, self.send(request).await) {
            (Write::Apply(_), result) => result,
            (_, Err(failure)) if failure.reason == NOT_FOUND => Ok(Value::Null),
            (_, Ok(object)) if is_gone(write, &object) => Ok(Value::Null),
            (_, result) => result,
        }
    }

    pub(crate) async fn send(&self, request: Built) -> Result<Value, Failure> {
        let _permit = self.room.acquire().await;
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.send_now(request, TIMEOUT).await
    }

    /// Sends a request ahead of those that wait for their turn.
    pub(crate) async fn send_now(
        &self,
        request: Built,
        timeout: Duration,
    ) -> Result<Value, Failure> {
        let request = request.map_err(|error| Failure::new(API_ERROR, error))?;
        let text = tokio::select! {
            biased;
            text = Box::pin(self.client.request_text(request)) => text.map_err(failure)?,
            () = self.env.sleep(timeout) => {
                return Err(Failure::new(API_ERROR, "the API server did not answer in time"));
            }
        };
        serde_json::from_str(&text).map_err(|error| Failure::new(API_ERROR, error))
    }
}

/// Tells whether the object in a response has been removed by that request.
fn is_gone(write: &Write, object: &Value) -> bool {
    let metadata = &object["metadata"];
    let is_held = !operator_core::json::items(&metadata["finalizers"]).is_empty()
        || metadata["deletionGracePeriodSeconds"].as_i64().is_some_and(|seconds| seconds > 0);
    !is_held && (matches!(write, Write::Delete(_)) || !metadata["deletionTimestamp"].is_null())
}

fn failure(error: kube::Error) -> Failure {
    let kube::Error::Api(status) = error else {
        return Failure::new(API_ERROR, format!("cannot reach the API server: {error}"));
    };
    let reason = match status.code {
        403 => "Forbidden",
        404 => NOT_FOUND,
        409 => Failure::OUTDATED,
        400 | 422 => "InvalidResource",
        _ => API_ERROR,
    };
    Failure::new(reason, &status.message)
}
