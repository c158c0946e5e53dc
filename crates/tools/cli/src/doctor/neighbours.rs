//! Lists the Kafka Connect workers and the Schema Registry instances that run outside the nodes.

use std::collections::BTreeSet;

use client_core::{Admin, Error, node_of_classic_member};
use wire::ErrorCode;

use super::{Finding, Findings};
use crate::show::counted;

pub(super) async fn look(admin: &Admin) -> Vec<Finding> {
    let mut findings = Findings::of("services");
    if let Err(error) = list(admin, &mut findings).await {
        findings.warning(
            format!("the other Kafka Connect workers and Schema Registries are unknown: {error}"),
            "Run the check again when all brokers respond.",
        );
    }
    findings.all
}

async fn list(admin: &Admin, findings: &mut Findings) -> Result<(), Error> {
    for group in admin.list_groups(&[], &[]).await? {
        let id = &group.group_id;
        let program = match &*group.protocol_type {
            "connect" if &**id != system_topics::JAVA_GROUP => "Kafka Connect worker",
            "sr" => "Schema Registry instance",
            _ => continue,
        };
        let mut members = match admin.describe_classic_group(id).await {
            Err(Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => continue,
            described => described?.members,
        };
        let total = members.len();
        members.retain(|it| node_of_classic_member(&it.member_id).is_none());
        if members.is_empty() {
            continue;
        }
        let hosts =
            BTreeSet::from_iter(members.iter().map(|it| it.client_host.trim_start_matches('/')));
        let hosts = Vec::from_iter(hosts).join(", ");
        let count = counted(members.len() as i64, program);
        let nodes = match total - members.len() {
            0 => "no node".to_owned(),
            nodes => counted(nodes as i64, "node"),
        };
        findings.good(format!("group {id} has {count} outside the nodes, at {hosts}, and {nodes}"));
    }
    Ok(())
}
