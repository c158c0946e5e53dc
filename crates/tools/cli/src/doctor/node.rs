//! Checks a running cluster: shows its list of problems, connects to each broker from here, and runs
//! the scans that are too costly for that list.

use client_core::{Admin, ClientConfig};
use config::ServerConfig;
use env::Env;
use health::{Monitor, Query};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use kafka_tools::transactions::hanging;
use wire::Str;
use wire::messages::metadata_response::MetadataResponseTopic;

use super::problems::Listing;
use super::{Finding, Findings, access, neighbours, tiered, upgrade};
use crate::show::counted;
use crate::{TIMEOUT, reach};

/// A transaction counts as hanging after this time, the longest that brokers allow by default.
const TRANSACTION_MS_MAX: i64 = 15 * 60_000;

pub(super) async fn look(
    env: &Env,
    server: &str,
    config: ClientConfig,
    properties: &Properties,
    local: Option<&ServerConfig>,
    listing: Listing,
) -> Vec<Finding> {
    let mut findings = Findings::of("node");
    if let Err(error) =
        look_at(env, server, config, properties, local, listing, &mut findings).await
    {
        findings.failed(&error);
    }
    findings.all
}

async fn look_at(
    env: &Env,
    server: &str,
    mut config: ClientConfig,
    properties: &Properties,
    local: Option<&ServerConfig>,
    listing: Listing,
    findings: &mut Findings,
) -> Result<(), Error> {
    config.api_timeout = TIMEOUT;
    let connected = reach::connect(env, config, properties).await;
    let admin =
        Admin::new(&connected.map_err(|error| crate::advice::on_connect(error, properties))?);
    let cluster = admin.describe_cluster(true).await?;
    if let Some(broker) = cluster.brokers.iter().find(|broker| !broker.is_fenced) {
        findings.all.extend(Box::pin(access::look(&admin, broker.broker_id, local)).await);
    }
    let mut reached = 0_i64;
    for broker in cluster.brokers.iter().filter(|broker| !broker.is_fenced) {
        match admin.cluster().broker(broker.broker_id).await {
            Ok(_) => reached += 1,
            Err(error) => findings.failed(&error.into()),
        }
    }
    Box::pin(problems(&admin, listing, findings)).await;
    let topics = admin.list_topics().await?;
    if reached == cluster.brokers.len() as i64 {
        let count = counted(topics.len() as i64, "topic");
        findings.good(format!("{server} is reachable; {}, {count}", counted(reached, "broker")));
        findings.all.extend(Box::pin(neighbours::look(&admin)).await);
        findings.all.extend(Box::pin(upgrade::look(&admin, properties, local)).await);
        tiered::damage(&admin, &topics, findings).await;
        transactions(&admin, &topics, findings).await?;
    }
    Ok(())
}

async fn problems(admin: &Admin, listing: Listing, findings: &mut Findings) {
    let list = Monitor::new(admin.cluster()).list(Query::default()).await;
    listing.add(&list.problems, findings);
    let mut risks = Findings::of(super::RISK);
    listing.add(list.risks.iter().filter(|it| it.dismissal.is_none()), &mut risks);
    if let Some(reason) = list.risks_gap() {
        risks.add(super::Level::Warning, format!("Risks are unknown: {reason}"), None);
    }
    findings.all.extend(risks.all);
}

async fn transactions(
    admin: &Admin,
    topics: &[MetadataResponseTopic],
    findings: &mut Findings,
) -> Result<(), Error> {
    let partitions = topics.iter().flat_map(|topic| {
        let name = topic.name.clone().unwrap_or_default();
        let served = topic.partitions.iter().filter(|partition| partition.leader_id >= 0);
        served.map(move |partition| (name.clone(), partition.partition_index))
    });
    let partitions: Vec<(Str, i32)> = partitions.collect();
    let since = admin.cluster().env().clock().wall_ms() - TRANSACTION_MS_MAX;
    let found = hanging::find(admin, &partitions, None, since).await?;
    for (topic, partition) in found.into_iter().map(|open| open.at) {
        findings.bad(
            format!("hanging transaction in {topic}-{partition} blocks read_committed consumers"),
            format!(
                "Find it with `ottla kafka-transactions --bootstrap-server ADDRESS find-hanging \
                 --topic {topic}`, then end it with `abort`."
            ),
        );
    }
    Ok(())
}
