//! Kafka Connect for the users of brokers that want to know who asks.
//!
//! Connectors have the permissions of their worker, which is the node itself, and their settings
//! can have passwords in them. So only users who may alter the cluster are let in. The users of a
//! tenant get to that tenant's worker instead, whose connectors act as their owners.

use std::sync::{Arc, OnceLock};

use client_core::{ClientConfig, Cluster, Error, UserLogin, UserLogins, Users, check};
use connect::{Caller, TENANT_HEADER};
use env::Env;
use security::Operation;
use service::{LoggedIn, REALM, TenantInstances};
use web::{Answering, Handler, Method, Request, Response};
use wire::messages::DescribeClusterRequest;

use crate::services::connect_tenants::ConnectTenants;

/// The workers of tenants. They are there once the node listens.
pub(crate) type Tenants = Arc<OnceLock<Arc<TenantInstances<ConnectTenants>>>>;

/// What is served to a user.
#[derive(Clone)]
struct ForUser {
    /// The cluster with the user's permissions.
    cluster: Cluster,
    served: Arc<dyn Handler>,
    tenants: Tenants,
}

/// Asks for a login before `served`, or the worker of the user's tenant, answers.
pub(crate) fn with_login(
    env: &Env,
    (client, logins): (ClientConfig, UserLogins),
    served: Arc<dyn Handler>,
    tenants: &Tenants,
) -> Arc<dyn Handler> {
    let of_users = (Arc::clone(&served), Arc::clone(tenants));
    let make = move |cluster: &Cluster, _: &UserLogin| {
        let (served, tenants) = of_users.clone();
        ForUser { cluster: cluster.clone(), served, tenants }
    };
    let users = LoggedIn::new(Users::new(env, client, logins, make).with_tenants(), REALM);
    Arc::new(WorkersOrUsers { users, served, tenants: Arc::clone(tenants) })
}

/// Lets workers of the group through to what they have to sign, and asks all others to log in.
struct WorkersOrUsers {
    users: LoggedIn<ForUser>,
    served: Arc<dyn Handler>,
    tenants: Tenants,
}

impl Handler for WorkersOrUsers {
    fn answer(&self, request: Request) -> Answering {
        if !is_signed(&request.method, &request.path) {
            return self.users.answer(request);
        }
        let Some(tenant) = request.header(TENANT_HEADER).map(str::to_owned) else {
            return self.served.answer(request);
        };
        let tenants = self.tenants.get().cloned();
        Box::pin(async move {
            match async { tenants?.existing(&tenant).await }.await {
                Some(worker) => worker.answer(request, None).await,
                None => Response::error(403, "the request is not signed by a worker of this group"),
            }
        })
    }
}

/// Tells whether Kafka Connect answers such a request only with the signature of a worker.
pub(crate) fn is_signed(method: &Method, path: &str) -> bool {
    let path: Vec<&str> = path.trim_matches('/').split('/').collect();
    match path.as_slice() {
        ["connectors", _, "tasks"] => *method == Method::POST,
        ["connectors", _, "fence"] => *method == Method::PUT,
        _ => false,
    }
}

impl ForUser {
    /// Whether the user may alter the whole cluster, which no user of a tenant may.
    async fn may_alter(&self) -> Result<bool, Error> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = self.cluster.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        Ok(has_alter(response.cluster_authorized_operations))
    }

    async fn serve(
        self,
        request: Request,
    ) -> Result<Response, Box<dyn std::error::Error + Send + Sync>> {
        let cluster = &self.cluster;
        if let Some((tenant, user)) = cluster.known_tenant().zip(cluster.known_tenant_user()) {
            let is_administrator = has_alter(cluster.own_cluster_operations().await?);
            let worker = self.tenants.get().ok_or("Kafka Connect is starting")?.get(tenant).await?;
            let caller = Caller { name: user.to_owned(), is_administrator };
            return Ok(worker.answer(request, Some(caller)).await);
        }
        if !self.may_alter().await? {
            return Ok(Response::error(
                403,
                "connectors run with the cluster's own permissions, so using Kafka Connect \
                 requires the Alter permission on the cluster",
            ));
        }
        Ok(self.served.answer(request).await)
    }
}

fn has_alter(operations: i32) -> bool {
    operations >> Operation::Alter.code() & 1 == 1
}

impl Handler for ForUser {
    fn answer(&self, request: Request) -> Answering {
        let served = self.clone().serve(request);
        Box::pin(async { served.await.unwrap_or_else(|it| Response::error(503, &it.to_string())) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_workers_sign_needs_no_login() {
        assert!(is_signed(&Method::POST, "/connectors/a/tasks"));
        assert!(is_signed(&Method::PUT, "/connectors/a/fence"));
        for (method, path) in [
            (Method::GET, "/connectors/a/tasks"),
            (Method::POST, "/connectors/a/tasks/0/restart"),
            (Method::POST, "/connectors"),
            (Method::PUT, "/connectors/tasks/config"),
            (Method::PUT, "/connectors/fence"),
        ] {
            assert!(!is_signed(&method, path), "{method} {path}");
        }
    }
}
