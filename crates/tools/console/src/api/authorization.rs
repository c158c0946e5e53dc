//! Rights on the whole cluster, which what the console keeps for everybody needs.

use wire::messages::DescribeClusterRequest;

use crate::call::Call;
use crate::error::Error;

/// A right on the cluster, with Kafka's number for the operation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Right {
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// Brokers, not controllers.
const BROKERS: i8 = 1;

/// Whether the user has a right on the cluster.
pub(crate) async fn has(call: &Call, right: Right) -> Result<bool, Error> {
    // This right only shows totals, and those of a tenant's console are the tenant's.
    if matches!(right, Right::Describe) && call.console.is_of_tenant() {
        return Ok(call.cluster().own_cluster_operations().await? & (1 << right as i32) != 0);
    }
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        endpoint_type: BROKERS,
        ..DescribeClusterRequest::default()
    };
    let response = call.cluster().call(&request).await?;
    client_core::check(response.error_code, response.error_message.as_deref())?;
    Ok(response.cluster_authorized_operations & (1 << right as i32) != 0)
}

/// Refuses users who lack a right on the cluster.
pub(crate) async fn need(call: &Call, right: Right) -> Result<(), Error> {
    if has(call, right).await? {
        return Ok(());
    }
    if call.console.is_of_tenant() {
        return Err(Error::closed_to_tenants("This feature"));
    }
    let name = match right {
        Right::Alter => "alter",
        Right::Describe => "describe",
        Right::ClusterAction => "cluster action",
        Right::DescribeConfigs => "describe configs",
        Right::AlterConfigs => "alter configs",
    };
    Err(Error::new(403, format!("This requires the '{name}' permission on the cluster")))
}
