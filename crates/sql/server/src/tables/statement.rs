//! One statement's write to one table: its permissions, its reads, and its attempts to commit.

use std::sync::Arc;

use client_core::{ProducerRecord, partition_of_key};
use security::Operation;
use sql::standard::Scope;
use sql::table::WritePlan;
use sql::{InputRecord, Planner, Source};
use sql_binder::{CopyFrom, Insert, Modify, OnConflict, Table, Target};
use sql_scalar::{Env, Error, code};

use super::Row;
use super::changes::{Changes, Effect, identity, tombstone};
use super::commit::conflict;
use super::index::{Content, Identity, Records, size};
use super::indexes::Lookup;
use super::pending::{FIRST_OFFSET, Pending, Staged};
use super::writer::{Attempts, Writer, publish};
use crate::error::Result;
use crate::facts;
use crate::queries::{input_record, writer_schemas};
use crate::schema_rules::RecordRules;
use crate::session::Session;
use crate::standard::uncommitted;
use crate::statements::register;

pub(super) enum Action {
    Insert(Insert),
    Copy(CopyFrom, Vec<Row>),
    Update(Modify),
    Delete(Modify),
    Truncate(Table),
}

impl Action {
    /// See [`Insert::default_counts`].
    fn default_counts(&self) -> Vec<usize> {
        match self {
            Action::Insert(insert) => insert.default_counts.clone(),
            Action::Copy(copy, _) => (0..copy.row.len())
                .map(|at| if copy.columns.contains(&at) { 0 } else { usize::MAX })
                .collect(),
            _ => Vec::new(),
        }
    }
}

pub(super) struct Write {
    session: Session,
    scope: Scope,
    env: Env,
    action: Action,
    source: Arc<Source>,
    plan: WritePlan,
    rules: RecordRules,
    lookup: Lookup,
    /// Present if only the commit will create the table's topic.
    new_partitions: Option<i32>,
}

/// Returns the rules of the schemas. They do not apply to tombstones.
async fn register_schemas(
    session: &Session,
    action: &Action,
    plan: &mut WritePlan,
) -> Result<RecordRules> {
    let writes = !matches!(action, Action::Delete(_) | Action::Truncate(_));
    for registration in std::mem::take(&mut plan.register) {
        plan.set_schema_id(&registration.subject, register(session, &registration, writes).await?);
    }
    facts::check_rules(session, if writes { plan.schema_ids() } else { [None; 2] }).await
}

impl Write {
    pub(super) async fn prepare(
        session: &Session,
        scope: &Scope,
        action: Action,
        env: &Env,
    ) -> Result<Self> {
        let Session { server, user, .. } = session;
        let (table, verb) = match &action {
            Action::Insert(Insert { target, .. }) | Action::Copy(CopyFrom { target, .. }, _) => {
                (&target.table, None)
            }
            Action::Update(update) => (&update.target.table, Some("update")),
            Action::Delete(delete) => (&delete.target.table, Some("delete from")),
            Action::Truncate(table) => (table, Some("truncate")),
        };
        let source = scope.writable(table)?;
        server.check_writable(verb.unwrap_or("insert into"), &source.topic)?;
        let draft =
            |it: &Pending| (it.draft.new_partitions(&source.topic), it.draft.reshapes(&source));
        let (new_partitions, is_reshaped) =
            session.pending.as_ref().map(|it| draft(&it.lock())).unwrap_or_default();
        if new_partitions.is_some() {
            user.require_by_name(Operation::Write, &source.topic).await?;
        } else {
            user.require(Operation::Write, &source.topic).await?;
        }
        let is_upsert = matches!(
            action,
            Action::Insert(Insert { on_conflict: Some(OnConflict::Update { .. }), .. })
        );
        if (is_upsert || verb.is_some()) && new_partitions.is_none() {
            user.require(Operation::Read, &source.topic).await?;
        }
        let lookup = Lookup::new(server, &source).await?;
        if let Some(verb) = verb.filter(|_| lookup.shape.key.is_none()) {
            let message =
                format!("cannot {verb} \"{}\" because it has no primary key", table.relation.name);
            let error = Error::new(code::FEATURE_NOT_SUPPORTED, message);
            let hint = "Create it with a primary key, or WITH (append_only = false).";
            return Err(error.with_detail("The table is append-only.").with_hint(hint).into());
        }
        let snapshot = session.drafted().unwrap_or_else(|| server.commands.snapshot());
        let (settings, mut facts) = (session.settings(&snapshot)?, facts::empty(user));
        let plan = |planner: &Planner<'_>| WritePlan::new(planner, &source);
        let mut plan = session.plan((&snapshot.catalog, &settings), &mut facts, plan).await?;
        if is_reshaped && (!plan.register.is_empty() || plan.schema_ids() != [None; 2]) {
            let name = &table.relation.name;
            return Err(uncommitted(format!("only COMMIT will register the schema of \"{name}\"")));
        }
        let rules = Box::pin(register_schemas(session, &action, &mut plan)).await?;
        Ok(Write {
            session: session.clone(),
            scope: scope.clone(),
            env: env.clone(),
            action,
            source,
            plan,
            rules,
            lookup,
            new_partitions,
        })
    }

    pub(super) fn topic(&self) -> &str {
        &self.source.topic
    }

    /// Returns the number of rows, and those of `RETURNING`.
    pub(super) async fn run(&self) -> Result<(u64, Vec<Row>)> {
        // Appended rows depend on no others, and one record is atomic by itself.
        let decided = if self.lookup.shape.key.is_none() {
            Some(Box::pin(self.decide()).await?)
        } else {
            None
        };
        let effect = match decided {
            Some(effect) if self.append(&effect.records).await? => effect,
            decided => Box::pin(self.transact(decided)).await?,
        };
        self.count(&effect);
        Ok((effect.count, effect.returned))
    }

    fn count(&self, effect: &Effect) {
        if matches!(self.action, Action::Insert(_) | Action::Copy(..)) {
            self.session.server.counters.rows_inserted.add(effect.count);
        }
    }

    /// Decides the records of a statement in a transaction block, and writes nothing.
    pub(super) async fn stage(&self) -> Result<(Staged, Effect)> {
        let (mut bytes, lookup) = (self.pending_bytes()?, &self.lookup);
        let (topic_id, ends) = match self.new_partitions {
            Some(count) => (None, (0..count).map(|it| (it, 0)).collect()),
            None => lookup.ends().await.map(|(id, ends)| (Some(id), ends))?,
        };
        let mut effect = Box::pin(self.decide()).await?;
        let (topic, timestamp) =
            (Arc::from(self.topic()), lookup.log.cluster.env().clock().wall_ms());
        let (partitions, mut records) = (ends.len().max(1), Vec::new());
        let any = (self.env.random() % partitions as u64) as i32;
        for ProducerRecord { partition, key, value, headers, .. } in
            std::mem::take(&mut effect.records)
        {
            let partition = partition.or_else(|| Some(partition_of_key(key.as_ref()?, partitions)));
            let record =
                client_core::Record { offset: FIRST_OFFSET, timestamp, key, value, headers };
            let record: InputRecord = input_record(&topic, partition.unwrap_or(any), record);
            let identity =
                if lookup.shape.key.is_some() { lookup.identity(&record)? } else { None };
            let base = identity.as_ref().and_then(|it| effect.versions.get(it)).copied();
            // The statement's query may have read the row before this version of it.
            if base
                .is_some_and(|(at, offset)| offset < FIRST_OFFSET && Some(&offset) >= ends.get(&at))
            {
                return Err(conflict());
            }
            bytes += size(identity.as_deref().unwrap_or_default(), &record);
            records.push((identity, base, record));
        }
        let message = "the transaction's rows exceed ksql.query.transient.state.max.bytes";
        self.plan.charge(&mut bytes, &[]).map_err(|error| Error::new(error.code, message))?;
        self.count(&effect);
        Ok((Staged { source: Arc::clone(&self.source), topic_id, records }, effect))
    }

    /// Returns the memory of the block's earlier records, if this statement can add to them.
    fn pending_bytes(&self) -> Result<usize> {
        let Some(pending) = self.session.pending.as_ref().map(|it| it.lock()) else { return Ok(0) };
        if pending.tables.get(self.topic()).is_some_and(|it| !it.has_keys_of(&self.source)) {
            let what =
                "writing to one topic through relations with different keys in a transaction";
            return Err(Error::unsupported(what).into());
        }
        Ok(pending.bytes)
    }

    /// Returns the rows of these keys, or of all, as the session sees them, and an effect without records.
    async fn find(&self, keys: Option<&[Identity]>, content: Content) -> Result<(Records, Effect)> {
        let mut found = match self.new_partitions {
            Some(_) => Records::default(),
            None => self.lookup.find(keys, content).await?,
        };
        let mut effect = Effect::default();
        if let Some(pending) = &self.session.pending {
            pending.lock().overlay(self.topic(), keys, &mut found);
            effect.versions =
                found.iter().map(|(key, it)| (key.clone(), (it.partition, it.offset))).collect();
        }
        Ok((found, effect))
    }

    /// Writes a single record without a transaction. Returns false if it has not tried to.
    async fn append(&self, records: &[ProducerRecord]) -> Result<bool> {
        let [record] = records else { return Ok(false) };
        // The producer would wait for a deleted topic, and may remember the partitions of an older one.
        let count = self.lookup.log.describe().await?.1.len().max(1);
        let any = (self.env.random() % count as u64) as i32;
        let partition = Some(record.key.as_ref().map_or(any, |key| partition_of_key(key, count)));
        let mut record = ProducerRecord { partition, ..record.clone() };
        crate::epochs::stamp(&self.session.server.env, std::slice::from_mut(&mut record));
        let delivery = match self.session.user.producer().send(record).await {
            Err(client_core::Error::NoSuchPartition { .. }) => return Ok(false),
            delivery => delivery?,
        };
        let delivered = delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
        let end = delivered.offset.map(|offset| (delivered.partition, offset + 1));
        publish(&self.lookup.log, end.into_iter().collect()).await;
        Ok(true)
    }

    async fn transact(&self, mut decided: Option<Effect>) -> Result<Effect> {
        let mut writer = Writer::lock(&self.session.server, &self.lookup.log, &self.source).await;
        let mut attempts = Attempts::new(&writer);
        loop {
            attempts.begin(&mut writer).await?;
            let mut effect = match decided.take() {
                Some(effect) => effect,
                None => self.decide().await?,
            };
            let records = std::mem::take(&mut effect.records);
            let Some(fenced) = attempts.commit(writer, records).await? else { return Ok(effect) };
            writer = fenced;
        }
    }

    async fn decide(&self) -> Result<Effect> {
        let Write { session, scope, env, lookup, .. } = self;
        let (target, mut rows, on_conflict) = match &self.action {
            Action::Insert(Insert { target, rows, on_conflict, .. }) => {
                (target, session.collect(scope, rows.clone(), env).await?, on_conflict.as_ref())
            }
            Action::Update(Modify { target, rows }) | Action::Delete(Modify { target, rows }) => {
                (target, session.collect(scope, rows.clone(), env).await?, None)
            }
            Action::Copy(copy, lines) => {
                let mut bytes = 0;
                let row = |line: &Row| {
                    let row = copy
                        .row
                        .iter()
                        .map(|it| it.eval(line, env))
                        .collect::<Result<Row, Error>>()?;
                    self.plan.charge(&mut bytes, &row).map(|()| row)
                };
                (&copy.target, lines.iter().map(row).collect::<Result<Vec<Row>, Error>>()?, None)
            }
            Action::Truncate(_) => {
                let (all, effect) = self.find(None, Content::Keys).await?;
                let records = all.values().map(|old| tombstone(&lookup.log.topic, old)).collect();
                return Ok(Effect { records, ..effect });
            }
        };
        if matches!(self.action, Action::Insert(_) | Action::Copy(..)) {
            let counts = self.action.default_counts();
            session.number_rows(&self.source, &mut rows, &counts).await?;
        }
        let reads_rows = matches!(on_conflict, Some(OnConflict::Update { .. }));
        if reads_rows {
            Box::pin(session.server.load_read_rules(&self.source.topic)).await;
        }
        let mut changes = self
            .changes(target, &rows, if reads_rows { Content::Records } else { Content::Keys })
            .await?;
        let is_gone = |row: &Row| !changes.existing.contains_key(&identity(&lookup.shape, row));
        match self.action {
            Action::Update(_) if session.pending.is_some() && rows.iter().any(is_gone) => {
                return Err(conflict());
            }
            Action::Update(_) => changes.update(rows)?,
            Action::Delete(_) => changes.delete(&rows)?,
            _ => changes.insert(
                rows,
                on_conflict,
                &self.plan.decoder(&writer_schemas(&session.server, &session.user))?,
            )?,
        }
        if reads_rows || matches!(self.action, Action::Update(_)) {
            session.server.check_rows_are_as_stored(&self.source.topic)?;
        }
        Ok(changes.effect)
    }

    /// Looks up the keys of the rows, which for UPDATE are two rows each.
    async fn changes<'a>(
        &'a self,
        target: &'a Target,
        rows: &[Row],
        content: Content,
    ) -> Result<Changes<'a>> {
        let Write { lookup, plan, rules, env, .. } = self;
        let shape = &*lookup.shape;
        let mut keys = Vec::new();
        if shape.key.is_some() {
            keys.extend(
                rows.iter()
                    .flat_map(|row| row.chunks_exact(shape.columns.len()))
                    .map(|row| identity(shape, row)),
            );
        }
        let (existing, effect) = if keys.is_empty() {
            Default::default()
        } else {
            self.find(Some(&keys), content).await?
        };
        Ok(Changes { topic: &lookup.log.topic, shape, target, plan, rules, env, existing, effect })
    }
}
