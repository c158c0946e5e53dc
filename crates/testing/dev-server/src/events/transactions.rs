//! Aborts a transaction as its timeout would.

use wire::Str;

use crate::Error;
use crate::cluster::Cluster;

/// Returns when the abort markers are written.
pub(super) async fn time_out(cluster: &Cluster, id: &Str) -> Result<(), Error> {
    let (admin, began) = (cluster.admin()?, cluster.env.now());
    loop {
        let (coordinator, described) = admin.describe_transaction(id).await?;
        let state = described.transaction_state;
        if state != "Ongoing" {
            return Err(Error::Conflict(format!(
                "{id} has no open transaction (its state is {state}); a transaction opens when its \
                 first record reaches the broker, so flush the producer first"
            )));
        }
        if cluster.node(coordinator)?.broker.time_out_transaction(id).await {
            break;
        }
        cluster.pause(began, "the transaction coordinator").await?;
    }
    while admin.describe_transaction(id).await?.1.transaction_state == "PrepareAbort" {
        cluster.pause(began, "the abort markers").await?;
    }
    Ok(())
}
