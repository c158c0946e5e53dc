//! Statements that change the catalog: authorization, effects, and the command itself.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, NewTopic};
use schema_client::NewSchema;
use security::Operation;
use serde_json::{Value as Json, json};
use sorting::SharedSort as _;
use sql::{Catalog, CommandPlan, Facts, Plan, Registration, TopicOrigin};
use sql_scalar::code;
use sql_syntax::{Position, QueryAction, Statement, StatementText};
use web::Method;
use web::audit::ChangeRecorder;
use wire::{ErrorCode, Str};

use super::dropped_topics::{check_unprotected, record_drops, warn_of_jobs};
use super::entity;
use super::history::changes_between;
use super::iceberg::declare_columns;
use super::owned::Created;
use crate::commands::{Accepted, Action, Entry, Origin, Snapshot};
use crate::error::{ApiError, Code, Result};
use crate::queries::written_topics;
use crate::server::Server;
use crate::session::{Parsed, Session};
use crate::standard::{Call, Severity};
use crate::user::User;
use crate::{facts, processing_log};

/// How often a statement is planned again because another server's was first.
const ATTEMPTS_MAX: u64 = 20;
/// How long a statement waits for the command of another server that may have created its topic.
const RIVAL_WAIT: Duration = Duration::from_secs(2);

/// A statement that changes the catalog, in either language.
pub(crate) enum Definition {
    Ksql(Box<Parsed>),
    Standard(Box<Call>),
}

/// The error is the message of a statement that has nothing to do.
type Outcome = Result<Accepted, String>;

impl Definition {
    fn ksql(&self) -> Option<&Statement> {
        if let Self::Ksql(parsed) = self { Some(&parsed.statement) } else { None }
    }

    fn text(&self) -> &str {
        match self {
            Self::Ksql(parsed) => &parsed.text,
            Self::Standard(call) => call.parsed.text(),
        }
    }

    /// Standard SQL rejects a topic that exists, so it keeps the facts from before it made its own.
    async fn plan(
        &self,
        session: &Session,
        snapshot: &Snapshot,
        facts: &mut Facts,
    ) -> Result<Plan> {
        match self {
            Self::Ksql(parsed) => session.plan_statement(snapshot, parsed).await,
            Self::Standard(call) => session.plan_command(snapshot, call, facts).await,
        }
    }
}

/// Returns once this server has acted on the statement.
pub(crate) async fn run_command(session: &Session, definition: Definition) -> Result<Outcome> {
    // A client that disconnects must not leave a command half done.
    let mut own = session.clone();
    own.recorder = ChangeRecorder::current().map(Arc::new).or(own.recorder);
    let running = Box::pin(run(own, definition));
    session.server.env.spawn("sql command", running).await.map_err(ApiError::server)?
}

async fn run(session: Session, definition: Definition) -> Result<Outcome> {
    let server = &session.server;
    if let Some(Statement::AlterSystem { .. }) = definition.ksql() {
        session.user.require_administrator("ALTER SYSTEM").await?;
    }
    server.limits.admit_command(server.config.command_timeout).await?;
    let _one_at_a_time = server.command_lock.lock().await;
    server.check_running()?;
    if server.commands.snapshot().version == 0 {
        declare_processing_log(&session, &definition).await?;
    }
    let outcome = commit(&session, &definition).await?;
    if let Some(Statement::Control { action: QueryAction::Terminate, query: None }) =
        definition.ksql()
    {
        server.queries.transient.close_all_of(&session.user);
    }
    Ok(outcome)
}

pub(crate) fn status(Accepted { id, offset, message, query_id, .. }: Accepted) -> Json {
    entity(
        "currentStatus",
        json!({
            "commandId": id,
            "commandStatus": {"status": "SUCCESS", "message": message, "queryId": query_id},
            "commandSequenceNumber": offset,
        }),
    )
}

/// Declares the processing log's stream, as the server, unless the first statement is refused.
async fn declare_processing_log(session: &Session, first: &Definition) -> Result<()> {
    let server = &session.server;
    let Some(text) = processing_log::stream_statement(&server.config.log) else { return Ok(()) };
    let snapshot = server.commands.snapshot();
    let name = server.config.log.stream.as_deref().unwrap_or_default().to_uppercase();
    if server.config.queries_file().is_some() {
        return Ok(());
    }
    if !first.text().to_uppercase().contains(&name) {
        match first.plan(session, &snapshot, &mut facts::empty(&session.user)).await? {
            Plan::Command(plan) => check_topics(&session.user, &plan).await?,
            _ => return Ok(()),
        }
    }
    let own = Session::new(server, Arc::clone(&server.own));
    let declared = async {
        server.log.ensure_topic().await?;
        let source = StatementText { text: &text, position: Position::START };
        commit(&own, &Definition::Ksql(Box::new(own.parse(&snapshot.catalog, source)?))).await
    };
    if let Err(error) = declared.await {
        tracing::warn!("cannot declare the processing log's stream: {error}");
    }
    Ok(())
}

/// A statement of standard SQL that fails deletes its new topics, which would make the next one fail.
async fn commit(session: &Session, definition: &Definition) -> Result<Outcome> {
    let mut created = Created::new();
    let outcome = Box::pin(append(session, definition, &mut created)).await;
    if definition.ksql().is_none() && !created.is_empty() {
        let server = &session.server;
        let deleting = async { delete(&server.own, &server.unused(created).await?, &[]).await };
        if let Err(error) = Box::pin(deleting).await {
            tracing::warn!("a failed statement has left its new topics: {error}");
        }
    }
    outcome
}

/// Fails if a node could not run a query, or if that cannot apply the rules of the schemas that it
/// writes.
pub(super) async fn check_runnable(
    session: &Session,
    started: Option<&sql::PersistentQuery>,
) -> Result<()> {
    if let Some(feature) = started.and_then(sql::PersistentQuery::new_feature)
        && !(session.server.are_nodes_upgraded)()
    {
        let message = format!("a materialized view can use {feature} once all nodes are upgraded");
        let hint = "Finish the rolling upgrade, and unregister the brokers that will not return.";
        let error = sql_scalar::Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        return Err(error.with_hint(hint).into());
    }
    let written = started.map(sql::PersistentQuery::schema_ids).unwrap_or_default();
    Box::pin(facts::check_rules(session, written)).await.map(drop)
}

/// Plans, prepares and appends until no other server is first. `created` gets the new topics, unless
/// the command may have been accepted.
async fn append(
    session: &Session,
    definition: &Definition,
    created: &mut Created,
) -> Result<Outcome> {
    let Session { server, user, .. } = session;
    let mut facts = facts::empty(user);
    for attempt in 0..ATTEMPTS_MAX {
        server.commands.check()?;
        let snapshot = server.commands.snapshot();
        let mut plan = match definition.plan(session, &snapshot, &mut facts).await? {
            Plan::Command(plan) => plan,
            Plan::Unchanged(message) => return Ok(Err(message)),
            _ => return Err(ApiError::server("The statement is not a command")),
        };
        let mut after = snapshot.catalog.clone();
        let applied = after.apply(&plan.command, &server.host)?;
        let started = applied.start.as_ref().map(|it| it.plan().map(Arc::as_ref)).transpose()?;
        // A property can name a dead letter topic too, not only the statement.
        for topic in started.into_iter().flat_map(written_topics) {
            server.check_writable("write to", topic)?;
            plan.writes.push(topic.clone());
        }
        plan.delete_topics.iter().try_for_each(|topic| server.check_writable("delete", topic))?;
        check_limit(session, &snapshot.catalog, &after)?;
        check_ownership(user, &snapshot, &after).await?;
        spare_namesakes(session, definition, &snapshot.catalog, &mut plan).await?;
        Box::pin(check_impact(session, &snapshot.catalog, &plan, applied.start.as_deref())).await?;
        Box::pin(session.check_new_names(&snapshot.catalog, &after)).await?;
        if let Some(query) = &applied.start {
            after.check_reader(query)?;
        }
        let new: Vec<_> =
            started.into_iter().filter(|it| snapshot.catalog.query(&it.id).is_none()).collect();
        let handed_over = session.handed_over(definition.ksql(), &after).await?;
        let author = session.owner_for(started.or(handed_over)).await?;
        if let Err(error) = server.check_no_old_state(&new).await {
            // The topics may be those of another server's statement, which was first.
            if server.commands.latest().await?.version == snapshot.version {
                return Err(error);
            }
            continue;
        }
        check_runnable(session, started).await?;
        create_topics(server, user, &plan, started.is_some(), created).await?;
        if !claim_topic(server, &mut plan, created, &mut facts).await? {
            continue;
        }
        register_all(session, &mut plan, started.is_some()).await?;
        for query in new {
            let attempt = "Could not set the query's start offsets";
            server.fix_start(query).await.map_err(|error| error.context(attempt))?;
        }
        let action = Action::statement(plan.command.clone(), &snapshot.catalog, &server.host);
        let mut entry = Entry::new(snapshot.version, server.env.random().u64(), &plan.id, action);
        author.sign(&mut entry);
        entry.topic_ids = Box::pin(server.topic_ids_of(started)).await?;
        entry.hands_over = handed_over.map(|query| query.id.clone());
        entry.properties.clone_from(session.properties());
        record_drops(server, &mut entry, &snapshot.catalog, &after, &plan.delete_topics).await?;
        let pending = std::mem::take(created);
        if let Some(accepted) = server.commands.append(&entry, snapshot.generation).await? {
            Box::pin(declare_columns(session, &snapshot.catalog, &after, &accepted.topics)).await;
            return finish(session, definition, &snapshot, &entry, plan, accepted).await.map(Ok);
        }
        *created = pending;
        server.env.sleep(Duration::from_millis(server.env.random().below(1 + 10 * attempt))).await;
    }
    Err(ApiError::new(Code::TooManyRequests, "Other servers keep changing the catalog; try again"))
}

/// Records the ID of a new relation's topic. Returns false if somebody else has just created it.
async fn claim_topic(
    server: &Server,
    plan: &mut CommandPlan,
    created: &Created,
    facts: &mut Facts,
) -> Result<bool> {
    let is_new = |topic: &String| plan.create_topics.iter().any(|new| new.name == *topic);
    let Some(topic) = plan.command.relation_topic().filter(is_new) else { return Ok(true) };
    let Some(id) = created.get(&topic) else {
        server.env.sleep(RIVAL_WAIT).await;
        server.commands.latest().await?;
        facts.topics.remove(&topic);
        return Ok(false);
    };
    let command_topic_id = server.commands.topic_id().await?;
    plan.command.set_origin(TopicOrigin {
        command_topic_id,
        id: Some(id.to_string()),
        is_replaced: false,
    });
    Ok(true)
}

/// Waits for the queries of an accepted command, and deletes what it has dropped.
async fn finish(
    session: &Session,
    definition: &Definition,
    before: &Snapshot,
    entry: &Entry,
    mut plan: CommandPlan,
    accepted: Accepted,
) -> Result<Accepted> {
    let Session { server, user, .. } = session;
    plan.notices.drain(..).for_each(|it| session.notices.push(Severity::Notice, it));
    if let Some(Statement::Control { action: QueryAction::Resume, query }) = definition.ksql() {
        end_holds(server, &before.catalog, query.as_deref());
    }
    server.reconcile();
    server.queries.settled(accepted.query_id.as_deref(), server.config.command_timeout).await;
    let deleting = async {
        // A topic may have been replaced while the queries stopped.
        spare_namesakes(session, definition, &before.catalog, &mut plan).await?;
        warn_of_jobs(session, &plan.delete_topics).await;
        delete(user, &plan.delete_topics, &plan.delete_subjects).await
    };
    let attempt = "The source was dropped, but its topic or schemas were not deleted";
    let deleted = Box::pin(deleting).await;
    // Recorded after its side effects, so that the statement is the user's last change.
    let stored = session.recorder.as_ref().and_then(|recorder| {
        let (after, _) =
            before.after(entry, accepted.offset, (&before.settings, &server.host)).ok()?;
        Some(recorder.record(changes_between(before, &after)))
    });
    if let Some(stored) = stored {
        stored.await;
    }
    deleted.map(|()| accepted).map_err(|error| error.context(attempt))
}

/// Lets a query, or all, start again that the memory guard has stopped.
fn end_holds(server: &Server, catalog: &Catalog, id: Option<&str>) {
    let pool = server.env.memory_pool();
    // As in the planner, other letters count only if no query has these.
    let is_exact = id.is_some_and(|id| catalog.query(id).is_some());
    let is_named =
        |own: &str| id.is_none_or(|id| id == own || !is_exact && id.eq_ignore_ascii_case(own));
    for query in catalog.queries().filter(|query| is_named(&query.id)) {
        let job = server.job_id(&query.id);
        if pool.hold_of(&job).is_some() {
            pool.resume_job(&job);
        }
    }
}

/// ksqlDB's DELETE TOPIC means the topic of that name, whoever has created it.
async fn spare_namesakes(
    session: &Session,
    definition: &Definition,
    before: &Catalog,
    plan: &mut CommandPlan,
) -> Result<()> {
    match definition {
        Definition::Ksql(_) => Ok(()),
        Definition::Standard(_) => Box::pin(session.spare_namesakes(before, plan)).await,
    }
}

pub(super) fn check_limit(session: &Session, before: &Catalog, after: &Catalog) -> Result<()> {
    let (limit, count) = (session.server.config.persistent_queries_max, before.queries().count());
    if after.queries().count() <= limit.max(count) {
        return Ok(());
    }
    Err(ApiError::statement(format!(
        "Not executing statement(s) as it would cause the number of active, persistent queries to \
         exceed the configured limit. Use the TERMINATE command to terminate existing queries, or \
         increase the 'ksql.query.persistent.active.limit' setting via the \
         'ksql-server.properties' file. Current persistent query count: {count}. Configured limit: \
         {limit}."
    )))
}

/// A source or a query may be changed by its author, and by whoever may write to its topic.
pub(super) async fn check_ownership(user: &User, before: &Snapshot, after: &Catalog) -> Result<()> {
    let is_author = |origin: Option<&Arc<Origin>>| origin.is_some_and(|it| user.owns(it));
    for (name, origin) in &before.schemas {
        if after.schemas().get(&**name) != before.catalog.schemas().get(&**name)
            && !user.owns(origin)
        {
            user.require_administrator("Changing another user's schema").await?;
        }
    }
    for (name, origin) in &before.types {
        if after.custom_type(name).is_none() && !user.owns(origin) {
            user.require_administrator("Dropping another user's type").await?;
        }
    }
    for view in before.catalog.views() {
        let is_kept = after.view(&view.name).is_some_and(|new| Arc::ptr_eq(new, view));
        if !is_kept && !is_author(before.views.get(&*view.name)) {
            user.require_administrator("Changing another user's view").await?;
        }
    }
    let mut topics = Vec::new();
    for source in before.catalog.sources() {
        let is_kept = after.source(&source.name).is_some_and(|new| Arc::ptr_eq(new, source));
        if !is_kept && !is_author(before.sources.get(&*source.name)) {
            topics.push(&source.topic);
        }
    }
    for query in before.catalog.queries() {
        let is_kept = after.query(&query.id).is_some_and(|new| new.is_same(query))
            && after.is_paused(&query.id) == before.catalog.is_paused(&query.id);
        if !is_kept && !is_author(before.queries.get(&*query.id)) {
            topics.extend(query.result().map(|it| &it.topic));
        }
    }
    for topic in topics {
        if let Err(denied) = user.require(Operation::Write, topic).await {
            // Its topic may be gone, and an administrator could grant the permission anyway.
            user.require_administrator("").await.map_err(|_| denied)?;
        }
    }
    Ok(())
}

/// Checks the permissions on all topics, before any effect. A persistent query runs as the server.
pub(super) async fn check_topics(user: &User, plan: &CommandPlan) -> Result<()> {
    for (operation, topic) in permissions(plan) {
        if plan.create_topics.iter().any(|new| new.name == *topic) {
            user.require_by_name(operation, topic).await?;
        } else {
            user.require(operation, topic).await?;
        }
    }
    user.require_delete(&plan.delete_topics, &plan.delete_subjects).await
}

/// Checks the permissions, and then that no sink or protection needs what the command removes.
async fn check_impact(
    session: &Session,
    before: &Catalog,
    plan: &CommandPlan,
    started: Option<&sql::QueryDefinition>,
) -> Result<()> {
    check_topics(&session.user, plan).await?;
    let written = started.and_then(|it| it.sink.as_deref());
    Box::pin(super::sinks::check_columns(session, before, written)).await?;
    Box::pin(check_unprotected(session, &plan.delete_topics)).await
}

pub(super) fn permissions(plan: &CommandPlan) -> Vec<(Operation, &String)> {
    let reads = plan.reads.iter().map(|topic| (Operation::Read, topic));
    let writes = plan.writes.iter().map(|topic| (Operation::Write, topic));
    reads.chain(writes).collect()
}

/// A query's sink and dead letter topic are encrypted at rest like its sources.
async fn create_topics(
    server: &Server,
    user: &User,
    plan: &CommandPlan,
    starts_query: bool,
    created: &mut Created,
) -> Result<()> {
    let exists = |name: &&String| plan.create_topics.iter().all(|new| new.name != **name);
    let sources: Vec<_> = plan.reads.iter().filter(exists).map(|it| Str::copy_from(it)).collect();
    for topic in &plan.create_topics {
        let encryption = Admin::new(&server.own.cluster).encryption_of(&sources).await?;
        let configs =
            topic.configs.iter().map(|(name, value)| (Str::copy_from(name), Str::copy_from(value)));
        let new = NewTopic {
            name: Str::copy_from(&topic.name),
            partitions: Some(topic.partitions),
            replication_factor: topic.replicas,
            configs: configs.chain(encryption).collect(),
            ..NewTopic::default()
        };
        let name = new.name.clone();
        match Admin::new(&user.cluster).create_topics(vec![new]).await?.pop() {
            None
            | Some((
                _,
                Err(client_core::Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }),
            )) => {}
            Some((_, Err(error))) => {
                return Err(
                    ApiError::from(error).context(&format!("Failed to create topic '{name}'"))
                );
            }
            Some((_, Ok(id))) => _ = created.insert(topic.name.clone(), id),
        }
        // The next statement must find it.
        user.cluster.partitions(&name, false).await?;
    }
    if starts_query {
        super::encrypted_sinks::check(server, plan, |it| created.contains_key(it)).await?;
    }
    Ok(())
}

async fn register_all(session: &Session, plan: &mut CommandPlan, writes: bool) -> Result<()> {
    for registration in &plan.register {
        let id = register(session, registration, writes).await?;
        plan.command.set_schema_id(&registration.subject, id);
    }
    Ok(())
}

/// If the statement `writes` rows with the schema, an inherited rule must be applicable.
pub(crate) async fn register(session: &Session, new: &Registration, writes: bool) -> Result<i32> {
    let Registration { subject, schema_type, text } = new;
    let schema = NewSchema { subject, schema_type, schema: text, normalize: None };
    let (server, registry) = (&session.server, session.user.registry()?);
    let id = if writes {
        registry.writer(schema, true).await.map(|found| {
            server.writable_schemas.insert(found.id, found.rules, server.env.now());
            found.id
        })
    } else {
        registry.register(schema).await
    };
    id.map_err(|error| {
        ApiError::from(error).context(&format!("Could not register schema for subject '{subject}'"))
    })
}

async fn delete(user: &User, topics: &[String], subjects: &[String]) -> Result<()> {
    if !topics.is_empty() {
        let names: Vec<Str> = topics.iter().map(|name| Str::copy_from(name)).collect();
        for (_, result) in Admin::new(&user.cluster).delete_topics(&names).await? {
            match result {
                Err(client_core::Error::Refused {
                    code: ErrorCode::UnknownTopicOrPartition,
                    ..
                }) => {}
                result => result?,
            }
        }
    }
    for subject in subjects {
        let path = format!("/subjects/{}", web::url::encode(subject));
        facts::optional(user.registry()?.send(Method::DELETE, &path, String::new()).await)?;
    }
    Ok(())
}

/// Ends all queries and empties the catalog. Then deletes the sinks' topics that match a pattern.
pub(crate) async fn terminate_cluster(session: Session, patterns: Vec<String>) -> Result<()> {
    let Session { server, user, .. } = &session;
    user.require_administrator("Terminating the cluster").await?;
    let patterns = patterns.iter().map(|pattern| java_compat::Regex::new(pattern));
    let patterns: Vec<_> = patterns.collect::<Result<_, _>>().map_err(ApiError::request)?;
    let _one_at_a_time = server.command_lock.lock().await;
    for _ in 0..ATTEMPTS_MAX {
        let snapshot = server.commands.latest().await?;
        let sinks = snapshot.catalog.queries().filter_map(|query| query.sink.as_ref());
        let mut topics: Vec<String> = sinks.map(|sink| sink.topic.clone()).collect();
        topics.retain(|topic| patterns.iter().any(|it| it.matches(topic).unwrap_or(false)));
        topics.shared_sort();
        topics.dedup();
        let subjects = topics.iter().flat_map(|it| [format!("{it}-key"), format!("{it}-value")]);
        let subjects: Vec<String> = subjects.filter(|_| user.registry.is_some()).collect();
        user.require_delete(&topics, &subjects).await?;
        let nonce = server.env.random().u64();
        let mut entry = Entry::new(
            snapshot.version,
            nonce,
            "cluster/TerminateCluster/terminate",
            Action::TerminateCluster,
        );
        entry.set_owner(user.owner());
        if server.commands.append(&entry, snapshot.generation).await?.is_none() {
            continue;
        }
        server.reconcile();
        server.queries.settled(None, server.config.command_timeout).await;
        return delete(user, &topics, &subjects).await;
    }
    Err(ApiError::new(Code::TooManyRequests, "Other servers keep changing the catalog; try again"))
}
