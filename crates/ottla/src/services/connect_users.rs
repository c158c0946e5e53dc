//! Kafka Connect for the users of brokers that want to know who asks.
//!
//! Connectors have the rights of their worker, which is the node itself, and their settings can have
//! passwords in them. So only users who may alter the cluster are let in.

use std::sync::Arc;

use client::{ClientConfig, Cluster, Error, UserLogin, UserLogins, Users, check};
use env::Env;
use security::Operation;
use web::{Answering, Handler, Method, Request, Response};
use wire::messages::DescribeClusterRequest;

use crate::services::http_users::LoggedIn;
use crate::services::products::REALM;

/// What is served to a user.
#[derive(Clone)]
struct ForUser {
    /// The cluster with the user's rights.
    cluster: Cluster,
    served: Arc<dyn Handler>,
}

/// Asks for a login before `served` answers.
pub(crate) fn with_login(
    env: &Env,
    (client, logins): (ClientConfig, UserLogins),
    served: Arc<dyn Handler>,
) -> Arc<dyn Handler> {
    let of_users = Arc::clone(&served);
    let make = move |cluster: &Cluster, _: &UserLogin| ForUser {
        cluster: cluster.clone(),
        served: Arc::clone(&of_users),
    };
    let users = LoggedIn::new(Users::new(env, client, logins, make), REALM);
    Arc::new(WorkersOrUsers { users, served })
}

/// Lets workers of the group through to what they have to sign, and asks all others to log in.
struct WorkersOrUsers {
    users: LoggedIn<ForUser>,
    served: Arc<dyn Handler>,
}

impl Handler for WorkersOrUsers {
    fn answer(&self, request: Request) -> Answering {
        match is_signed(&request.method, &request.path) {
            true => self.served.answer(request),
            false => self.users.answer(request),
        }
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
    async fn may_alter(&self) -> Result<bool, Error> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = self.cluster.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        Ok(response.cluster_authorized_operations >> Operation::Alter.code() & 1 == 1)
    }
}

impl Handler for ForUser {
    fn answer(&self, request: Request) -> Answering {
        let own = self.clone();
        Box::pin(async move {
            match own.may_alter().await {
                Ok(true) => own.served.answer(request).await,
                Ok(false) => Response::error(
                    403,
                    "connectors run with the cluster's own permissions, so using Kafka Connect \
                     requires the Alter permission on the cluster",
                ),
                Err(error) => Response::error(503, &error.to_string()),
            }
        })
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
