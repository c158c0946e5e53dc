//! Records the changes of Java connectors, and serves the requests that undo them.

use security::Operation;
use serde_json::{Value, json};
use web::Response;
use web::audit::ChangeRecorder;

use super::reports::may_skip_changes;
use super::{Attached, Call, Remote};
use crate::api::denied;
use crate::error::ApiError;
use crate::java::{JavaWorker, OfflineChange};
use crate::store::SEALED_CONFIG;

fn offline_change(call: &Call) -> Option<OfflineChange> {
    match (call.method.as_str(), call.segments.as_slice()) {
        ("DELETE", [_, _]) => Some(OfflineChange::Delete),
        ("PUT", [_, _, action]) if action == "pause" => Some(OfflineChange::Pause),
        _ => None,
    }
}

/// Makes Debezium's jar stop at a slot that is ahead of its offset, unless the config decides that.
fn with_slot_check(call: Call) -> Call {
    let mut body = call.json();
    let config = match (call.method.as_str(), call.segments.as_slice()) {
        ("POST", [_]) => body.get_mut("config"),
        ("PUT", [_, _, part]) if part == "config" => Some(&mut body),
        _ => None,
    };
    let Some(Value::Object(config)) = config.filter(|it| may_skip_changes(it)) else { return call };
    config.insert("offset.mismatch.strategy".to_owned(), "trust_offset".into());
    Call { body: body.to_string().into(), ..call }
}

impl Attached {
    /// The Java workers, if the config is one that they had, and the caller may create it there.
    pub(super) fn former_home(&self, name: &str, config: &Value) -> Option<&Remote> {
        let sealed = config[SEALED_CONFIG].as_str().filter(|_| self.is_administrator())?;
        self.remotes.iter().find(|it| it.worker().and_then(|it| it.unseal(name, sealed)).is_some())
    }

    /// Sends an authorized request about a connector.
    pub(super) async fn send_recorded(
        &self,
        call: &Call,
        remote: &Remote,
        name: &str,
    ) -> Result<Response, ApiError> {
        let Some(worker) = remote.worker().filter(|_| !call.method.is_safe()) else {
            return call.send(remote).await;
        };
        let call = with_slot_check(self.unsealed(call, worker, name).await?);
        // What others change while the JVM starts is not this caller's change.
        let offline = match worker.address().await {
            Ok(_) => None,
            Err(error) => Some(offline_change(&call).ok_or(error)?),
        };
        let send = Box::pin(async {
            let Some(change) = offline else { return self.send_explained(&call, remote).await };
            let status = if matches!(change, OfflineChange::Pause) { 202 } else { 204 };
            worker.change(name, change).await.map(|()| Response::new(status, "", String::new()))
        });
        let Some(recorder) = ChangeRecorder::current() else { return send.await };
        let before = worker.snapshot(name).await?;
        let response = send.await;
        // A request that timed out may have been executed.
        if !matches!(&response, Ok(it) if (400..500).contains(&it.status)) {
            match worker.change_since(name, &before).await {
                Ok(Some(change)) => recorder.record(vec![change]).await,
                Ok(None) => {}
                Err(error) => tracing::warn!("the history may lack a change of {name}: {error}"),
            }
        }
        response
    }

    async fn unsealed(
        &self,
        call: &Call,
        worker: &JavaWorker,
        name: &str,
    ) -> Result<Call, ApiError> {
        let mut body = call.json();
        let config = if body["config"].is_object() { &mut body["config"] } else { &mut body };
        let Some(sealed) = config[SEALED_CONFIG].as_str() else { return Ok(call.clone()) };
        // The response has the passwords.
        if !Operation::DescribeConfigs.is_in(self.operations_on(name).await?) {
            return Err(denied(Operation::DescribeConfigs, name));
        }
        let Some(opened) = worker.unseal(name, sealed) else {
            return Err(ApiError::bad("the sealed config is not one of this connector"));
        };
        *config = json!(opened);
        Ok(Call { body: body.to_string().into(), ..call.clone() })
    }
}
