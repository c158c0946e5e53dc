//! Removes the operator's finalizers when the operator goes for good, since nobody else would.

use futures_util::future::join_all;
use kube::Resource as _;
use kube::api::DynamicObject;
use kube::api::ListParams;
use kube::core::Request;
use operator_core::json::items;
use operator_core::kinds::KindInfo;
use operator_core::{Failure, Key, Kind, Object, Write, finalizers};
use serde_json::{Value, json};

use crate::api::{Api, NOT_FOUND};

const NAMESPACE: Kind =
    &KindInfo { is_namespaced: false, ..KindInfo::managed("", "Namespace", "namespaces") };
const PAGE: u32 = 500;
/// A patch fails if the resource has changed since it was listed.
const ATTEMPTS: usize = 5;

/// Frees the operator's own namespace if that is being deleted.
pub(crate) async fn remove_if_terminating(api: &Api, namespace: &str) -> Result<(), Failure> {
    let found = api.get(&Key::new(NAMESPACE, "", namespace)).await?;
    if found["metadata"]["deletionTimestamp"].is_null() {
        return Ok(());
    }
    remove(api, &[namespace.to_owned()]).await
}

/// Removes the finalizers in these namespaces, or without any in all.
pub(crate) async fn remove(api: &Api, namespaces: &[String]) -> Result<(), Failure> {
    api.discover().await?;
    let named = namespaces.iter().map(String::as_str).filter(|name| !name.is_empty());
    let mut namespaces: Vec<Option<&str>> = named.map(Some).collect();
    if namespaces.is_empty() {
        namespaces.push(None);
    }
    for (namespace, (kind, name)) in
        namespaces.iter().flat_map(|it| finalizers::ALL.map(|of| (*it, of)))
    {
        let mut result = Ok(());
        for _ in 0..ATTEMPTS {
            result = remove_all(api, kind, namespace, name).await;
            if result.is_ok() {
                break;
            }
        }
        result?;
    }
    Ok(())
}

async fn remove_all(
    api: &Api,
    kind: Kind,
    namespace: Option<&str>,
    name: &str,
) -> Result<(), Failure> {
    let collection = Request::new(DynamicObject::url_path(&api.resource(kind), namespace));
    let (mut params, mut result) = (ListParams::default().limit(PAGE), Ok(()));
    loop {
        let page = match api.send(collection.list(&params)).await {
            Err(failure) if failure.reason == NOT_FOUND => return Ok(()),
            Err(failure) if failure.is_refusal() && kind.is_optional => return Ok(()),
            page => page?,
        };
        let objects = items(&page["items"]).iter().map(|json| Object::new(kind, json.clone()));
        let patches =
            objects.filter(|object| object.has_finalizer(name)).map(|object| async move {
                let mut others = items(&object.metadata()["finalizers"]).to_vec();
                others.retain(|finalizer| finalizer != name);
                let metadata =
                    json!({"finalizers": others, "resourceVersion": object.resource_version()});
                api.write(&object.key(), &Write::Patch(json!({"metadata": metadata})))
                    .await
                    .map(drop)
            });
        result = join_all(patches).await.into_iter().fold(result, Result::and);
        match &page["metadata"]["continue"] {
            Value::String(token) if !token.is_empty() => params = params.continue_token(token),
            _ => return result,
        }
    }
}
