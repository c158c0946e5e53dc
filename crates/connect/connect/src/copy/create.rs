//! Creates a copy, or changes its rule. Nothing changes until every check has passed.
//!
//! What the rule excludes is [noted](super::exclusions) first, and what leaves it is
//! [removed](super::removal). Then come the target's tables, the source, and the sink. A rerun completes
//! any prefix of that.

use connect_client::CopyChange;
use connector::{JobRecord, Outcome, WarningCause};
use security::Operation;
use wire::messages::CreateTopicsRequest;
use wire::{ErrorCode, Str};

use super::added::{stored_record, task_of};
use super::choose::Choice;
use super::draft::{CopyRequest, Draft, Ends, check_name};
use super::exclusions::TOO_MANY_TABLES;
use super::removal::release_columns;
use super::target::Target;
use super::{
    CopiedTable, Copies, DatabaseCopy, System, configs, setting, sink_name, source_name, types,
};
use crate::Properties;
use crate::error::ApiError;
use crate::store::Target as TargetState;
use crate::validate::Depth;

impl Draft {
    /// The configs that differ from the stored ones with their added tables.
    fn changed(&self) -> Vec<&Properties> {
        let stored = self.stored.as_ref();
        let old = [stored.map(|it| &*it.source), stored.and_then(|it| it.sink.as_deref())];
        let pairs = self.configs().into_iter().zip(old);
        pairs.filter(|(new, old)| Some(*new) != *old).map(|it| it.0).collect()
    }

    /// Whether the source's record has to change, for which its task must not run.
    fn changes_record(&self, choice: &Choice) -> bool {
        let mut record = self.record.clone();
        release_columns(&mut record, &self.old_rule, &self.rule);
        let removal = &choice.removal;
        record != self.record || !removal.deleted().is_empty() || !removal.widened.is_empty()
    }
}

impl Copies<'_> {
    pub(crate) async fn create(
        self,
        name: &str,
        request: &CopyRequest,
    ) -> Result<CopyChange, ApiError> {
        let count = || DatabaseCopy::find(self.herder, name).map(|it| it.tables().len());
        let before = count();
        let result = Box::pin(self.attempt(name, request)).await;
        // The source has added a new table meanwhile, whose topic then seemed to be another's.
        if result.is_err() && before.is_some() && count() > before {
            return Box::pin(self.attempt(name, request)).await;
        }
        result
    }

    async fn attempt(self, name: &str, request: &CopyRequest) -> Result<CopyChange, ApiError> {
        let mut draft = Box::pin(self.draft(name, request)).await?;
        Box::pin(self.authorize(&mut draft)).await?;
        let fallback = Box::pin(self.choose_format(&mut draft, request.event_format)).await?;
        Box::pin(self.note_exclusions(&mut draft)).await?;
        let found = self.source_tables(&draft.described_source()).await?;
        let before = match draft.formerly_described_source() {
            Some(source) => Some(self.source_tables(&source).await?),
            None => None,
        };
        // An excluded table may have been renamed just before it was found.
        let follows_renames = Box::pin(self.note_exclusions(&mut draft)).await?;
        let mut choice = draft.choose(&found, before.as_deref(), request.delete_data)?;
        let mut warnings = Box::pin(self.test(&draft)).await?;
        warnings.extend(fallback);
        warnings.extend((!follows_renames).then(|| TOO_MANY_TABLES.to_owned()));
        Box::pin(self.check_topics(&draft, &choice.new.tables)).await?;
        if let Some(sink) = &draft.sink {
            let topics = Vec::from_iter(choice.new.tables.iter().map(|it| it.topic.clone()));
            Target::new(self.herder.worker(), sink)?.expect_empty(&topics).await?;
        }
        let deleted = choice.removal.plan();
        if let Some(stored) = draft.stored.as_ref().filter(|_| !deleted.is_empty()) {
            self.get(name, Operation::Delete).await?;
            let failing = self.dependents(stored, &choice.removal.deleted_topics()).await?;
            let failing = Vec::from_iter(failing.iter().map(|it| format!("{it} will fail")));
            if !request.delete_data && !request.dry_run {
                return Err(unconfirmed(&deleted, &failing));
            }
            warnings.extend(failing);
        }
        if self.is_stopped(&source_name(name)) {
            warnings.push("the source is stopped, and this command starts it".to_owned());
        }
        let connectors = draft.changed().iter().map(|it| setting(it, "name").to_owned()).collect();
        if !request.dry_run {
            warnings.extend(Box::pin(self.carry_out(name, &draft, &choice)).await?);
        }
        warnings.append(&mut choice.warnings);
        let mut added = choice.new.tables;
        added.extend(choice.removal.narrowed.into_iter().map(|it| it.0));
        Ok(CopyChange { added, warnings, connectors, deleted })
    }

    async fn draft(self, name: &str, request: &CopyRequest) -> Result<Draft, ApiError> {
        let worker = self.herder.worker();
        if !worker.settings().creates_topics {
            return Err(ApiError::bad("a copy needs topic.creation.enable=true on the worker"));
        }
        let stored = if request.is_alteration || DatabaseCopy::find(self.herder, name).is_some() {
            worker.offsets().catch_up().await?;
            Some(self.get(name, Operation::DescribeConfigs).await?)
        } else {
            self.require(Operation::Create, &source_name(name)).await?;
            None
        };
        let ends = request.ends(stored.as_ref())?;
        check_name(name)?;
        let mut draft = match (stored, &ends) {
            (Some(stored), _) => Draft::of(stored, stored_record(worker, name)),
            (None, Some(ends)) => Draft::new(self.new_source(name, ends), ends.target),
            (None, None) => return Err(ApiError::new(404, format!("copy {name} does not exist"))),
        };
        if let Some(ends) = &ends {
            draft.set_ends(name, ends);
        }
        let target = Some(draft.target).filter(|it| *it != System::Topics);
        types::choose(&mut draft.source, draft.stored.is_none(), target, request.decimal_scale)?;
        draft.apply(request)?;
        Ok(draft)
    }

    fn new_source(self, name: &str, ends: &Ends) -> Properties {
        let worker = self.herder.worker();
        let tenant = worker.settings().tenancy.as_ref().map(|it| it.name.as_str());
        let mut source = configs::new_source(name, &ends.from, worker.env().random().u64());
        match ends.target {
            System::Topics => configs::set_no_target(&mut source),
            System::Iceberg => {
                let namespace = tenant.unwrap_or(name).replace('.', "_");
                configs::set(&mut source, &[(configs::SCHEMA, &namespace)]);
            }
            _ => configs::set(&mut source, &[("verify.sink", &sink_name(name))]),
        }
        if tenant.is_none() && self.caller.is_none_or(crate::Caller::is_administrator) {
            configs::allow_large_rows(&mut source);
        }
        source
    }

    /// Applies the rules of `PUT /connectors/NAME/config`, before anything connects to a database.
    async fn authorize(self, draft: &mut Draft) -> Result<(), ApiError> {
        let own = draft.stored.as_ref().map(DatabaseCopy::connectors).unwrap_or_default();
        let all: Vec<_> = std::iter::once(&mut draft.source).chain(&mut draft.sink).collect();
        for config in all {
            let name = setting(config, "name").to_owned();
            let is_own = own.contains(&name);
            let needed = if is_own { Operation::AlterConfigs } else { Operation::Create };
            self.require(needed, &name).await?;
            let previous = self.herder.existing(&name).ok();
            if previous.is_some() && !is_own {
                let text = format!("connector {name} exists; delete it, or choose another name");
                return Err(ApiError::new(409, text));
            }
            if let Some(caller) = self.caller {
                caller.check_settings(self.herder, config)?;
                caller.set_owner(self.herder, config, previous.as_deref()).await?;
            }
        }
        Ok(())
    }

    /// Runs the connection tests of both ends, and returns their warnings.
    async fn test(self, draft: &Draft) -> Result<Vec<String>, ApiError> {
        let (mut errors, mut warnings) = (Vec::new(), Vec::new());
        for (index, config) in draft.configs().into_iter().enumerate() {
            // The config now has names that the database chose.
            if let Some(caller) = self.caller {
                caller.check_settings(self.herder, config)?;
            }
            let end = if index == 0 { "source" } else { "target" };
            for step in Box::pin(self.herder.test(config)).await?.steps {
                let text = format!("{end}: {}: {}", step.name, step.detail);
                match (step.outcome, step.cause) {
                    (Outcome::Bad, ..) => errors.push(text),
                    // The copy itself uses the slot, and creates the schema that is missing.
                    (_, Some(WarningCause::SlotInUse | WarningCause::MissingSchema)) => {}
                    (Outcome::Warning, ..) => warnings.push(text),
                    _ => {}
                }
            }
        }
        errors.dedup();
        if errors.is_empty() { Ok(warnings) } else { Err(ApiError::bad(errors.join("\n"))) }
    }

    /// Checks that the topics are new, and that the source will be allowed to create them.
    async fn check_topics(self, draft: &Draft, tables: &[CopiedTable]) -> Result<(), ApiError> {
        let settings = |it: &CopiedTable| configs::topic_settings(&draft.source, it, draft.target);
        let mut topics: Vec<_> = tables.iter().map(|it| (it.topic.clone(), settings(it))).collect();
        let history = draft.source.get(configs::HISTORY).filter(|_| draft.stored.is_none());
        topics.extend(history.map(|it| (it.clone(), Properties::new())));
        if draft.stored.is_none() {
            let own = crate::task::cuts::own_topics(setting(&draft.source, super::COPY));
            topics.extend(own.map(|it| (it, Properties::new())));
        }
        if topics.is_empty() {
            return Ok(());
        }
        let mut request = CreateTopicsRequest { validate_only: true, ..Default::default() };
        request.topics.resize_with(topics.len(), Default::default);
        for (topic, (name, settings)) in request.topics.iter_mut().zip(topics) {
            (topic.name, topic.num_partitions, topic.replication_factor) = (Str::from(name), 1, -1);
            topic.configs.resize_with(settings.len(), Default::default);
            for (config, (name, value)) in topic.configs.iter_mut().zip(settings) {
                (config.name, config.value) = (Str::from(name), Some(Str::from(value)));
            }
        }
        let worker = self.herder.worker();
        let cluster = match worker.as_owner(worker.env(), &draft.source) {
            Some(owner) => owner.map_err(|error| ApiError::bad(error.to_string()))?,
            None => self.admin()?.cluster().clone(),
        };
        let results = cluster.call(&request).await?.topics;
        let Some(failed) = results.iter().find(|it| it.error_code != 0) else { return Ok(()) };
        let (topic, code) = (&failed.name, failed.error_code);
        Err(ApiError::bad(match &failed.error_message {
            _ if code == ErrorCode::TopicAlreadyExists.code() => {
                format!("topic {topic} exists; delete it, or choose another name for the copy")
            }
            Some(message) => format!("cannot create topic {topic}: {message}"),
            None => format!("cannot create topic {topic}: error code {code}"),
        }))
    }

    fn is_stopped(self, connector: &str) -> bool {
        self.target_state(connector) == Some(TargetState::Stopped)
    }

    /// Returns warnings about the target's new tables.
    async fn carry_out(
        self,
        name: &str,
        draft: &Draft,
        choice: &Choice,
    ) -> Result<Vec<String>, ApiError> {
        Box::pin(self.store_notes(name, draft)).await?;
        let source = source_name(name);
        let Some(stored) = draft.stored.as_ref().filter(|_| draft.changes_record(choice)) else {
            let warnings = Box::pin(self.store(name, draft, choice)).await?;
            // An earlier run may have failed after it had stopped the source.
            if self.is_stopped(&source) {
                Box::pin(self.herder.set_target(&source, TargetState::Started)).await?;
            }
            return Ok(warnings);
        };
        let changing = async {
            Box::pin(self.remove(stored, &choice.removal)).await?;
            let warnings = Box::pin(self.store(name, draft, choice)).await?;
            Box::pin(self.forget_removed(stored, &choice.removal)).await?;
            self.edit_record(source, |it| release_columns(it, &draft.old_rule, &draft.rule))
                .await?;
            Ok::<_, ApiError>(warnings)
        };
        let changed = Box::pin(changing).await;
        // Also after an error, so that the other tables go on and the slot advances.
        for connector in stored.connectors() {
            Box::pin(self.herder.set_target(&connector, TargetState::Started)).await?;
        }
        changed
    }

    async fn store(
        self,
        name: &str,
        draft: &Draft,
        choice: &Choice,
    ) -> Result<Vec<String>, ApiError> {
        let mut warnings = Vec::new();
        let examples = [&choice.new.examples[..], &choice.narrowed_examples].concat();
        if let Some(sink) = draft.sink.as_ref().filter(|_| !examples.is_empty()) {
            Box::pin(Target::new(self.herder.worker(), sink)?.create(&examples)).await?;
            warnings = Box::pin(self.untyped_columns(sink, &examples)).await?;
        }
        let source = source_name(name);
        let is_new = draft.stored.is_none();
        if is_new && self.herder.existing(&source).is_err() {
            // With the offsets of a deleted connector of this name, there would be no snapshot.
            let offsets = self.herder.worker().offsets();
            let stale = offsets.read(&source).await?;
            let stale: Vec<_> = stale.iter().map(|it| (it.0.clone(), None)).collect();
            if !stale.is_empty() {
                offsets.write(&source, stale).await?;
            }
            let task = task_of(source);
            let notes = JobRecord { assumptions: draft.new_notes.clone(), ..JobRecord::default() };
            let notes = Some(notes).filter(|it| !it.is_empty());
            if offsets.record_part(&task) != notes {
                offsets.write_record_part(&task, notes.as_ref()).await?;
            }
        }
        for config in draft.changed() {
            let (name, config) = (setting(config, "name"), Properties::clone(config));
            Box::pin(self.herder.put(name, config, (None, !is_new), Depth::Offline)).await?;
        }
        Ok(warnings)
    }
}

fn unconfirmed(plan: &[String], failing: &[String]) -> ApiError {
    let mut text = "nothing was changed, because the new rule deletes copied data:\n".to_owned();
    for line in plan.iter().map(|it| format!("would delete {it}")).chain(failing.iter().cloned()) {
        text += &format!("  {line}\n");
    }
    ApiError::new(409, text + "To go on, add --delete-data")
}
