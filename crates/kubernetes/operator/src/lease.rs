//! Leader election, by a Lease as Kubernetes' own controllers do it.

use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use kube::api::PostParams;
use kube::core::params::GetParams;
use operator_core::kinds::KindInfo;
use operator_core::{Failure, Kind, timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::api::{Api, NOT_FOUND};

const LEASE: Kind = &KindInfo::managed("coordination.k8s.io", "Lease", "leases");
/// Others take over a lease that they have seen unchanged for this long.
const DURATION: Duration = Duration::from_secs(15);
/// The leader stops this long after it has sent its last successful renewal.
const DEADLINE: Duration = Duration::from_secs(12);
const RENEWAL: Duration = Duration::from_secs(4);
const RETRY: Duration = Duration::from_secs(1);

pub(crate) struct Lease {
    env: Env,
    api: Arc<Api>,
    namespace: String,
    name: String,
    identity: String,
    /// The lease as this operator has last written it, and when it sent that request.
    held: Mutex<Option<(Value, Instant)>>,
}

impl Lease {
    pub(crate) fn new(env: &Env, api: &Arc<Api>, namespace: &str, name: &str) -> Self {
        let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "operator".to_owned());
        Self {
            env: env.clone(),
            api: Arc::clone(api),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            identity: format!("{host}_{:016x}", env.random().u64()),
            held: Mutex::default(),
        }
    }

    fn held(&self) -> Option<(Value, Instant)> {
        self.held.lock().clone()
    }

    /// Returns when this operator holds the lease.
    pub(crate) async fn acquire(&self) {
        // Only the local clock measures expiry, since that of the holder may differ.
        let (mut seen, mut since, mut failures) = (Value::Null, self.env.now(), 0_u32);
        loop {
            let result = async {
                let lease = self.read(DEADLINE).await?;
                if lease["spec"] != seen {
                    (seen, since) = (lease["spec"].clone(), self.env.now());
                }
                let holder = seen["holderIdentity"].as_str().unwrap_or_default();
                if holder.is_empty() || holder == self.identity || self.env.now() - since > DURATION
                {
                    return self.write(lease, &self.identity, DEADLINE).await.map(|()| true);
                }
                Ok(false)
            };
            match result.await {
                Ok(true) => return,
                Ok(false) => failures = 0,
                Err(failure) => {
                    failures += 1;
                    if failures.is_power_of_two() && failure.reason != Failure::OUTDATED {
                        tracing::warn!("cannot acquire the lease: {}", failure.message);
                    }
                }
            }
            self.env.sleep(RETRY * 2).await;
        }
    }

    /// Renews the lease, and returns when it may have gone to another operator.
    pub(crate) async fn hold(&self) {
        let mut pause = RENEWAL;
        while let Some((lease, renewed)) = self.held() {
            let left = || DEADLINE.saturating_sub(self.env.now() - renewed);
            self.env.sleep(pause.min(left())).await;
            if left().is_zero() {
                return;
            }
            // After a failure it is not known whether the write has happened.
            let lease = if pause == RENEWAL { Ok(lease) } else { self.read(left()).await };
            let result = match lease {
                Ok(lease)
                    if lease.is_null() || lease["spec"]["holderIdentity"] == self.identity =>
                {
                    self.write(lease, &self.identity, left()).await
                }
                Ok(_) => return,
                Err(failure) => Err(failure),
            };
            pause = if result.is_ok() { RENEWAL } else { RETRY };
        }
    }

    /// Lets another operator take over at once.
    pub(crate) async fn release(&self) {
        if self.held().is_some()
            && let Ok(lease) = self.read(RETRY * 2).await
            && lease["spec"]["holderIdentity"] == self.identity
            && let Err(failure) = self.write(lease, "", RETRY * 2).await
        {
            tracing::warn!("cannot release the lease: {}", failure.message);
        }
    }

    async fn read(&self, timeout: Duration) -> Result<Value, Failure> {
        let collection = self.api.collection(LEASE, &self.namespace);
        match self.api.send_now(collection.get(&self.name, &GetParams::default()), timeout).await {
            Err(failure) if failure.reason == NOT_FOUND => Ok(Value::Null),
            found => found,
        }
    }

    /// Creates or replaces the lease. The API server refuses it if it has changed since it was read.
    async fn write(
        &self,
        mut lease: Value,
        holder: &str,
        timeout: Duration,
    ) -> Result<(), Failure> {
        let is_new = lease.is_null();
        if is_new {
            lease = json!({"apiVersion": LEASE.api_version(), "kind": LEASE.name});
            lease["metadata"]["name"] = self.name.as_str().into();
        }
        let now = timestamp(self.env.clock().wall_ms()).replace('Z', ".000000Z");
        let spec = &mut lease["spec"];
        if spec["holderIdentity"] != holder {
            spec["holderIdentity"] = holder.into();
            spec["acquireTime"] = now.as_str().into();
        }
        spec["renewTime"] = now.into();
        spec["leaseDurationSeconds"] = DURATION.as_secs().into();
        let (collection, params) =
            (self.api.collection(LEASE, &self.namespace), PostParams::default());
        let body = lease.to_string().into_bytes();
        let request = if is_new {
            collection.create(&params, body)
        } else {
            collection.replace(&self.name, &params, body)
        };
        let sent = self.env.now();
        let lease = self.api.send_now(request, timeout).await?;
        *self.held.lock() = Some((lease, sent));
        Ok(())
    }
}
