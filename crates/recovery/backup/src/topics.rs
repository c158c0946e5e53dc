//! Applies the services' declarations to the topics of one cluster.

use client_core::{Admin, Cluster};
use system_topics::{Backup, Names};
use wire::extension::report;

use crate::{Error, brokers};

/// Reads the names that the brokers have configured for system topics.
pub(crate) async fn names(cluster: &Cluster) -> Result<Names, Error> {
    let (admin, mut names) = (Admin::new(cluster), Names::default());
    for broker in brokers::snapshot(cluster, Some(&[])).await?.broker_ids() {
        let entries = admin.report(broker, report::SERVICES).await;
        let entries =
            entries.map_err(|it| Error::about(format!("settings of broker {broker}"), it))?;
        entries.iter().for_each(|(setting, value)| names.add(setting, value));
    }
    Ok(names)
}

/// A topic that a setting can rename is always copied, so the default names suffice.
fn rule(name: &str) -> Backup {
    system_topics::find(name).map_or(Backup::Copy, |topic| topic.backup)
}

pub(crate) fn is_left_out(name: &str) -> bool {
    rule(name) == Backup::Skip
}

pub(crate) fn is_appendable(name: &str) -> bool {
    matches!(rule(name), Backup::Append | Backup::AppendIds)
}

pub(crate) fn allocates_ids(name: &str) -> bool {
    rule(name) == Backup::AppendIds
}
