//! The nodes of a cluster.

use wire::ErrorCode;
use wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse, UnregisterBrokerRequest,
    UnregisterControllerRequest,
};

use super::Admin;
use crate::CallFuture;
use crate::error::{Error, check};

/// The endpoint types in DescribeCluster.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

impl Admin {
    /// Returns the cluster's id and its brokers; or its controllers if the client is connected to
    /// these.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_cluster(
        &self,
        include_fenced_brokers: bool,
    ) -> CallFuture<'_, DescribeClusterResponse> {
        Box::pin(async move {
            let controllers = self.cluster.config().controllers;
            let request = DescribeClusterRequest {
                endpoint_type: if controllers { CONTROLLERS } else { BROKERS },
                include_fenced_brokers,
                ..DescribeClusterRequest::default()
            };
            let response = self.cluster.call(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            Ok(response)
        })
    }

    /// Removes the registration of a broker that will not return.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn unregister_broker(&self, broker_id: i32) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let request =
                UnregisterBrokerRequest { broker_id, ..UnregisterBrokerRequest::default() };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())
        })
    }

    /// Removes the registration of a controller that will not return.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn unregister_controller(&self, controller_id: i32) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let request = UnregisterControllerRequest { controller_id, ..Default::default() };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())
        })
    }

    /// Unregisters a removed node if it was a controller and the cluster can do that. Its
    /// registration would limit later feature upgrades.
    ///
    /// # Errors
    /// The server rejects the request for another reason.
    pub async fn unregister_controller_if_any(&self, node_id: i32) -> Result<(), Error> {
        match self.unregister_controller(node_id).await {
            Err(
                Error::Unsupported(_)
                | Error::Refused {
                    code: ErrorCode::UnsupportedVersion | ErrorCode::ControllerIdNotRegistered,
                    ..
                },
            ) => Ok(()),
            result => result,
        }
    }
}
