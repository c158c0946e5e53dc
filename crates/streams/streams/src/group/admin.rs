//! What an instance does to its group besides being a member: it chooses the protocol, configures
//! the group, fences its crashed predecessor, and replaces the topology.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ConfigChange, Connection, ErrorCode, Producer, ProducerConfig, Str};
use env::{Backoff, Instant};
use wire::ApiKey;
use wire::messages::JoinGroupRequest;
use wire::messages::join_group_request::JoinGroupRequestProtocol;

use super::{changes, classic, streams};
use crate::StreamsError;
use crate::config::GroupProtocol;
use crate::error::Fault;
use crate::instance::Instance;
use crate::state::ApplicationState;
use crate::supervisor::Session;

/// The resource type of groups, and the source of a value that was set for one.
const GROUP_RESOURCE: i8 = 32;
const GROUP_SOURCE: i8 = 8;
/// The source of a value that nobody has set.
const DEFAULT_SOURCE: i8 = 5;
const STANDBYS: &str = "streams.num.standby.replicas";
/// How long the coordinator may take to learn the group's new configuration.
const PROPAGATION_MAX: Duration = Duration::from_secs(1);
/// How long an instance waits for a coordinator before it warns.
const COORDINATOR_MAX: Duration = Duration::from_secs(10);
/// Longer than the longest default session, after which crashed members are gone.
const OLD_MEMBERS_MAX: Duration = Duration::from_secs(65);
const OLD_MEMBERS_PAUSE: Duration = Duration::from_secs(1);

pub(super) fn member_id(process_id: &str, thread: usize) -> Str {
    Str::from(format!("{process_id}-{}", thread + 1))
}

pub(crate) fn transactional_id(application_id: &str, process_id: &str, thread: usize) -> Str {
    Str::from(format!("{application_id}-{}", member_id(process_id, thread)))
}

pub(super) fn rejected(instance: &Instance, error: &client_core::Error) -> StreamsError {
    StreamsError::Kafka(format!("group {} rejects this instance: {error}", instance.id()))
}

/// Returns the protocol of the group, or `None` if the instance needs none.
pub(super) async fn protocol(instance: &Instance) -> Result<Option<GroupProtocol>, Fault> {
    if !instance.has_group() || instance.topology.subtopologies.is_empty() {
        return Ok(None);
    }
    let any = instance.cluster.any().await?;
    let has_api = any.version(ApiKey::StreamsGroupHeartbeat, i16::MAX).is_ok();
    let protocol = match (
        instance.config.group_protocol,
        has_api && any.finalized("streams.version") > 0,
    ) {
        (Some(GroupProtocol::Streams), false) => {
            let reason = "group.protocol=streams needs Apache Kafka 4.2 or later, with the feature \
                          streams.version=1; group.protocol=classic does not";
            return Err(StreamsError::Config(reason.to_owned()).into());
        }
        (Some(GroupProtocol::Classic), _) | (None, false) => GroupProtocol::Classic,
        (_, true) => GroupProtocol::Streams,
    };
    Ok(Some(protocol))
}

/// Configures the group, fences a crashed predecessor, and returns the [`protocol`].
pub(crate) async fn prepare(
    instance: &Instance,
    state: &Arc<ApplicationState>,
) -> Result<Option<GroupProtocol>, Fault> {
    let Some(protocol) = protocol(instance).await? else { return Ok(None) };
    if protocol == GroupProtocol::Streams {
        configure(instance).await?;
    }
    let state = Arc::clone(state);
    if let Some(note) = instance.env().blocking(move || state.read_instance()).await {
        fence(instance, &note, protocol).await?;
    }
    Ok(Some(protocol))
}

/// Returns what the next instance in this state directory needs to fence this one.
pub(crate) fn instance_note(session: &Session) -> String {
    let instance = &session.instance;
    format!("{} {} {}", session.process_id, instance.config.threads, instance.is_transactional())
}

/// Removes the members of the instance that crashed in this state directory, and aborts its
/// transactions. Otherwise its tasks would stand still until the sessions expire.
async fn fence(instance: &Instance, note: &str, protocol: GroupProtocol) -> Result<(), Fault> {
    let [process_id, threads, exactly_once] = note.split(' ').collect::<Vec<_>>()[..] else {
        return Ok(());
    };
    let (cluster, group) = (&instance.cluster, Str::copy_from(instance.id()));
    let unless_transient = |result: Result<(), client_core::Error>| match result {
        Err(error) if !error.may_pass() => {
            tracing::debug!("fencing the previous instance of {group}: {error}");
            Ok(())
        }
        other => other,
    };
    for thread in 0..threads.parse::<u16>().map_or(0, usize::from) {
        let mut result = Ok(());
        if exactly_once == "true" {
            let transactional_id = Some(transactional_id(&group, process_id, thread));
            let config = ProducerConfig { transactional_id, ..ProducerConfig::default() };
            result = Producer::new(cluster, config).init_transactions().await;
        }
        if protocol == GroupProtocol::Streams {
            let member = member_id(process_id, thread);
            result = result.and(client_core::remove_streams_member(cluster, &group, member).await);
        }
        unless_transient(result)?;
    }
    if protocol == GroupProtocol::Classic {
        unless_transient(classic::remove_process(cluster, &group, process_id).await)?;
    }
    Ok(())
}

/// A setting of the group, its value if the application sets it, and its value otherwise.
type GroupSetting = (&'static str, Option<String>, Option<&'static str>);

fn group_settings(instance: &Instance) -> [GroupSetting; 5] {
    let config = &instance.config;
    let millis = |time: Option<Duration>| time.map(|time| time.as_millis().to_string());
    let consumer = |name| config.consumer_property(name).map(|value| value.trim().to_owned());
    [
        ("streams.initial.rebalance.delay.ms", millis(config.initial_delay), Some("0")),
        ("streams.assignment.interval.ms", millis(config.assignment_interval), Some("0")),
        (
            STANDBYS,
            config.standby_replicas.map(|n| n.to_string()),
            config.prefers_standby.then_some("1"),
        ),
        ("streams.session.timeout.ms", consumer("session.timeout.ms"), None),
        ("streams.heartbeat.interval.ms", consumer("heartbeat.interval.ms"), None),
    ]
}

/// Returns the changes that the group's configuration lacks. What an operator has set for the
/// group stays, unless the application sets it too.
async fn missing_settings(
    instance: &Instance,
    coordinator: &Connection,
) -> Result<Vec<(Str, ConfigChange)>, client_core::Error> {
    let settings = group_settings(instance);
    let keys = settings.iter().map(|(name, ..)| Str::from_static(name)).collect();
    let entries = coordinator.configs(GROUP_RESOURCE, Str::copy_from(instance.id()), keys).await?;
    let change = |(name, given, default): GroupSetting| {
        let entry = entries.iter().find(|entry| *entry.name == *name);
        let is_unset = entry.is_some_and(|entry| match name {
            STANDBYS => entry.config_source == DEFAULT_SOURCE,
            _ => entry.config_source != GROUP_SOURCE,
        });
        let value = given.or_else(|| default.filter(|_| is_unset).map(str::to_owned))?;
        let differs = entry.and_then(|entry| entry.value.as_deref()) != Some(&value);
        differs.then(|| (Str::from_static(name), ConfigChange::Set(Str::from(value))))
    };
    Ok(settings.into_iter().filter_map(change).collect())
}

/// Returns the standby replicas that a streams group has once this instance has configured it.
pub(super) async fn standby_replicas(instance: &Instance) -> Result<usize, client_core::Error> {
    if let Some(count) = instance.config.standby_replicas {
        return Ok(count);
    }
    let group = Str::copy_from(instance.id());
    let coordinator = instance.cluster.coordinator(&group).await?;
    let keys = vec![Str::from_static(STANDBYS)];
    let entries = coordinator.configs(GROUP_RESOURCE, group, keys).await?;
    let set = entries.iter().find(|it| *it.name == *STANDBYS && it.config_source != DEFAULT_SOURCE);
    let count = set.and_then(|it| it.value.as_deref()?.parse().ok());
    Ok(count.unwrap_or_else(|| usize::from(instance.config.prefers_standby)))
}

async fn configure(instance: &Instance) -> Result<(), Fault> {
    let (env, group) = (instance.env(), Str::copy_from(instance.id()));
    let found = instance.within(COORDINATOR_MAX, instance.cluster.coordinator(&group)).await;
    let coordinator = found.ok_or_else(|| {
        Fault::Transient(StreamsError::Kafka(format!(
            "group {group} has no coordinator; are there enough brokers for \
             offsets.topic.replication.factor?"
        )))
    })??;
    let configured = async {
        let changes = missing_settings(instance, &coordinator).await?;
        if changes.is_empty() {
            return Ok(());
        }
        Admin::new(&instance.cluster).alter_configs(GROUP_RESOURCE, &group, changes).await?;
        let deadline = env.now() + PROPAGATION_MAX;
        let mut backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(100));
        while env.now() < deadline && !missing_settings(instance, &coordinator).await?.is_empty() {
            env.sleep(backoff.next(env.random())).await;
        }
        Ok::<_, client_core::Error>(())
    };
    let Err(error) = configured.await else { return Ok(()) };
    let given = group_settings(instance).into_iter().filter(|(_, given, _)| given.is_some());
    let given = given.map(|(name, ..)| name).collect::<Vec<_>>().join(", ");
    if error.may_pass() {
        Err(error.into())
    } else if given.is_empty() {
        tracing::info!(
            "group {group} keeps the broker's initial rebalance delay and standbys: {error}"
        );
        Ok(())
    } else {
        Err(StreamsError::Config(format!("cannot set {given} for group {group}: {error}")).into())
    }
}

/// Returns how this instance's topology differs from the group's, and whether the group has members.
async fn compare_topology(
    instance: &Instance,
) -> Result<(Option<String>, bool), client_core::Error> {
    let group = Str::copy_from(instance.id());
    let described = match Admin::new(&instance.cluster).describe_streams_group(&group).await {
        // It has another type, or another thread or instance has removed the topology.
        Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {
            return Ok((None, false));
        }
        other => other?,
    };
    let mut old = changes::Topics::new();
    for part in described.topology.and_then(|all| all.subtopologies).unwrap_or_default() {
        let internal =
            part.repartition_source_topics.into_iter().chain(part.state_changelog_topics);
        let topics = part.source_topics.into_iter().chain(internal.map(|topic| topic.name));
        old.extend(topics.map(|topic| (topic, part.subtopology_id.clone())));
    }
    let mut new = changes::Topics::new();
    for part in &instance.topology.subtopologies {
        let part = streams::describe(instance, part);
        let internal = part.repartition_source_topics.into_iter().chain(part.changelog_topics);
        let topics = part.source_topics.into_iter().chain(internal.map(|topic| topic.name));
        new.extend(topics.map(|topic| (topic, part.id.clone())));
    }
    Ok((changes::describe(&old, &new), !described.members.is_empty()))
}

/// Makes an empty group forget its topology, and keep its offsets. A streams group never updates
/// its topology, but the attempt to join it with the classic protocol makes it an empty classic
/// group, which the next heartbeat makes a new streams group.
pub(super) async fn forget_topology(instance: &Instance, since: Instant) -> Result<(), Fault> {
    let group = instance.id();
    let (changes, has_members) = compare_topology(instance).await?;
    if let Some(changes) = changes.filter(|_| !instance.config.may_update_topology) {
        return Err(Fault::Fatal(StreamsError::TopologyChanged(format!(
            "the topology differs from the one that group {group} has run: {changes}"
        ))));
    }
    if !may_wait(instance, since) {
        return Err(Fault::Fatal(StreamsError::TopologyChanged(format!(
            "group {group} has members with another group protocol, another topology or other \
             settings for internal topics; stop them first"
        ))));
    }
    if has_members || !make_classic(instance).await? {
        wait_for_old_members(instance).await;
    }
    Ok(())
}

/// With `topology.update.enable`, a new instance waits for as long as a rollout takes.
pub(super) fn may_wait(instance: &Instance, since: Instant) -> bool {
    instance.config.may_update_topology || instance.env().now() - since <= OLD_MEMBERS_MAX
}

pub(super) async fn wait_for_old_members(instance: &Instance) {
    if !matches!(instance.lifecycle.transient_error(), Some(StreamsError::TopologyChanged(_))) {
        let reason = format!(
            "group {} has incompatible members; this instance takes over when they have left",
            instance.id()
        );
        tracing::warn!("{reason}");
        instance.lifecycle.set_transient_error(0, Some(StreamsError::TopologyChanged(reason)));
    }
    instance.env().sleep(OLD_MEMBERS_PAUSE).await;
}

/// Returns false if the group has members.
async fn make_classic(instance: &Instance) -> Result<bool, client_core::Error> {
    let group = instance.id();
    let protocol = JoinGroupRequestProtocol { name: classic::PROTOCOL, ..Default::default() };
    let timeout = instance.config.main_consumer().session_timeout;
    let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
    let request = JoinGroupRequest {
        group_id: Str::copy_from(group),
        session_timeout_ms: timeout_ms,
        rebalance_timeout_ms: timeout_ms,
        protocol_type: classic::PROTOCOL,
        protocols: vec![protocol],
        ..JoinGroupRequest::default()
    };
    let response = instance.cluster.coordinator(group).await?.call(&request).await?;
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::MemberIdRequired) => Ok(true),
        Some(ErrorCode::InconsistentGroupProtocol) => Ok(false),
        _ => client_core::check(response.error_code, None).map(|()| true),
    }
}

/// Deletes the group, its offsets, and the configuration that instances have given it.
pub(crate) async fn delete(instance: &Instance) -> Result<(), client_core::Error> {
    if !instance.has_group() {
        return Ok(());
    }
    let (admin, group) = (Admin::new(&instance.cluster), Str::copy_from(instance.id()));
    match admin.delete_group(&group).await {
        Ok(()) | Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
        Err(error) => return Err(error),
    }
    let set = group_settings(instance).into_iter().filter(|(_, a, b)| a.is_some() || b.is_some());
    let changes = set.map(|(name, ..)| (Str::from_static(name), ConfigChange::Delete));
    if let Err(error) = admin.alter_configs(GROUP_RESOURCE, &group, changes.collect()).await {
        tracing::debug!("the configuration of group {group} stays: {error}");
    }
    Ok(())
}
