//! `CREATE TABLE AS`: a query, a plain `CREATE TABLE`, and a write. So the catalog and the change
//! history hold a definition that does not depend on the query.

use std::sync::Arc;

use client_core::{Admin, BoxFuture};
use sql::Plan;
use sql_binder::{CreateTableAs, Dialect};
use sql_scalar::{Error, Value};
use web::audit::ChangeRecorder;
use wire::Str;

use super::execute::Done;
use super::{Call, Planned, Severity};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::session::Session;
use crate::tables::Copied;

impl Session {
    /// Of a temporary table.
    pub(crate) async fn initial_rows(
        &self,
        planned: &Planned,
        create: &CreateTableAs,
    ) -> Result<Vec<Vec<Value>>> {
        if !create.has_data {
            return Ok(Vec::new());
        }
        Box::pin(self.collect(&planned.bound.scope, create.query.clone(), &planned.call.env)).await
    }

    /// Returns the topic config that encrypts one of the relations which a statement reads.
    pub(crate) async fn encryption_of(
        &self,
        planned: &Planned,
    ) -> Result<Option<(String, String)>> {
        let topics: Vec<_> =
            planned.bound.scope.sources().iter().map(|it| Str::copy_from(&it.topic)).collect();
        let found = Admin::new(&self.server.own.cluster).encryption_of(&topics).await?;
        let found = found.map(|it| (it.0.to_string(), it.1.to_string()));
        Ok(found.or_else(|| planned.call.system.encryption().cloned()))
    }

    pub(super) async fn create_table_as(
        &self,
        planned: &Planned,
        create: &CreateTableAs,
    ) -> Result<Done> {
        if create.is_temporary {
            return Err(Error::unsupported("on this port, a temporary table").into());
        }
        let mut definition = self.bind_derived(&planned.call, &create.definition()).await?;
        definition.call.encryption = self.encryption_of(planned).await?;
        let mut facts = facts::empty(&self.user);
        let plan = Box::pin(self.plan_command(&definition.snapshot, &definition.call, &mut facts));
        match plan.await? {
            Plan::Unchanged(message) => {
                self.notices.push(Severity::Notice, message);
                return Ok(Done::default());
            }
            Plan::Command(command) if command.create_topics.is_empty() => {
                return Err(Error::unsupported("CREATE TABLE AS with an existing topic").into());
            }
            _ => {}
        }
        let mut rows = None;
        if create.has_data {
            let Planned { call, bound, .. } = planned;
            let query = Box::pin(self.rows_of_write(&bound.scope, create.query.clone(), &call.env));
            let query = query.await?;
            rows = Box::pin(Copied::spool(self, &call.account, query)).await?;
        }
        if self.pending.is_some() {
            return Box::pin(self.create_filled(definition, &create.name.quoted(), rows)).await;
        }
        // A client that cancels or disconnects from here on must not leave an empty table.
        let (mut own, name) = (self.clone(), create.name.quoted());
        own.recorder = ChangeRecorder::current().map(Arc::new);
        let filling: BoxFuture<'static, Result<Done>> =
            Box::pin(async move { own.create_filled(definition, &name, rows).await });
        let env = &self.server.env;
        let filling = env.spawn("sql create table as", env.metered(&planned.call.account, filling));
        filling.await.map_err(ApiError::server)?
    }

    async fn create_filled(
        &self,
        definition: Box<Planned>,
        name: &str,
        rows: Option<Copied>,
    ) -> Result<Done> {
        let call = definition.call.clone();
        let created = Box::pin(self.change_catalog(definition)).await?;
        if created.accepted.is_none() && !created.is_deferred || rows.is_none() {
            return Ok(created);
        }
        let writing = async {
            let copy = self.bind_derived(&call, &format!("COPY {name} FROM STDIN")).await?;
            self.write(copy, rows).await
        };
        let error = match Box::pin(writing).await {
            Ok(written) => return Ok(Done { count: written.count, ..created }),
            // The rollback drops the table.
            Err(error) if self.pending.is_some() => return Err(error),
            Err(error) => error,
        };
        let dropping = async {
            let drop = self.bind_derived(&call, &format!("DROP TABLE {name}")).await?;
            self.change_catalog(drop).await
        };
        if let Err(cause) = Box::pin(dropping).await {
            self.notices.push(Severity::Warning, format!("table {name} is left behind: {cause}"));
        }
        Err(error)
    }

    /// Binds another statement in the environment of a call.
    pub(super) async fn bind_derived(&self, call: &Call, text: &str) -> Result<Box<Planned>> {
        let mut call = call.clone();
        call.parsed =
            sql_binder::parse(text, Dialect::Postgres)?.ok_or_else(|| Error::internal(text))?;
        call.values.clear();
        self.bind(call).await
    }
}
