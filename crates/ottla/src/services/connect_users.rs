//! Kafka Connect for the users of brokers that want to know who asks.
//!
//! A user gets to the worker of its tenant, or to the node's own, which decides what the user may do.

use std::sync::{Arc, OnceLock};

use client_core::{ClientConfig, Cluster, UserLogin, UserLogins, Users};
use connect::{Caller, TENANT_HEADER};
use env::Env;
use service::{LoggedIn, REALM, TenantInstances};
use web::{Answering, Credentials, Handler, Method, Request, Response};

use crate::services::connect_beside::Served;
use crate::services::connect_tenants::{ConnectTenants, SAFE};

/// The workers of tenants. They are there once the node listens.
pub(crate) type Tenants = Arc<OnceLock<Arc<TenantInstances<ConnectTenants>>>>;

/// What is served to a user.
#[derive(Clone)]
struct ForUser {
    /// The cluster with the user's permissions.
    cluster: Cluster,
    login: UserLogin,
    served: Served,
    tenants: Tenants,
}

/// Asks for a login before `served`, or the worker of the user's tenant, answers.
pub(crate) fn with_login(
    env: &Env,
    (client, logins): (ClientConfig, UserLogins),
    of_process: Option<(Credentials, ClientConfig)>,
    served: Served,
    tenants: &Tenants,
) -> Arc<dyn Handler> {
    let of_users = (served.clone(), Arc::clone(tenants));
    let make = move |cluster: &Cluster, login: &UserLogin| {
        let (served, tenants) = of_users.clone();
        ForUser { cluster: cluster.clone(), login: login.clone(), served, tenants }
    };
    let mut users = Users::new(env, client, logins, make).with_tenants();
    // The node's console logs in with it.
    if let Some((login, own)) = of_process {
        users = users.with_own_login(login, own);
    }
    let users = LoggedIn::new(users, REALM);
    Arc::new(WorkersOrUsers { users, served, tenants: Arc::clone(tenants) })
}

/// Lets workers of the group through to what they have to sign, and asks all others to log in.
struct WorkersOrUsers {
    users: LoggedIn<ForUser>,
    served: Served,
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
    async fn serve(
        self,
        request: Request,
    ) -> Result<Response, Box<dyn std::error::Error + Send + Sync>> {
        let Self { cluster, login, served, tenants } = self;
        let on_cluster = cluster.own_cluster_operations().await?;
        let caller = Some(Caller { login, cluster: cluster.clone(), on_cluster, safe: SAFE });
        let Some(tenant) = cluster.known_tenant() else {
            return Ok(served.for_caller(caller).answer(request).await);
        };
        let worker = tenants.get().ok_or("Kafka Connect is starting")?.get(tenant).await?;
        Ok(worker.answer(request, caller).await)
    }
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
