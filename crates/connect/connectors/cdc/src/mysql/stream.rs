//! Follows the binlog: groups events into transactions, and decides what each one means.

use std::time::Duration;

use connector::{Distortion, Error};
use mysql_async::Conn;
use mysql_async::binlog::events::Event;

use super::Flavor;
use super::binlog::TableMap;
use super::binlog::{Control, Dump, Logged, Query, RowsEvent, Span};
use super::cascades::Cascades;
use super::catalog::{At, Catalog};
use super::compared::Barrier;
use super::connection::MySqlError;
use super::ddl::{Body, Change, Statement, TableId};
use super::history::Entry;
use super::output::Output;
use super::position::{Gtids, coordinates};
use super::server::{Parsed, has_gtids};
use super::transaction::{HELD_BYTES_MAX, Held, Transaction};
use super::xa::{Prepared, PreparedTransactions};

pub(crate) struct Stream<'a> {
    pub(crate) catalog: Catalog<'a>,
    pub(crate) output: Output<'a>,
    transaction: Option<Transaction>,
    prepared: PreparedTransactions,
    cascades: Cascades,
    /// MySQL's GTID event of the next transaction: the GTID, and where the event starts.
    announced: Option<(Option<String>, u64)>,
    /// Of the current event.
    span: Span,
    /// The stream has moved to a later file, whose first event is still to come.
    has_rotated: bool,
}

impl<'a> Stream<'a> {
    pub(crate) fn new(catalog: Catalog<'a>, output: Output<'a>) -> Self {
        let (prepared, span) = (PreparedTransactions::default(), Span::default());
        Stream {
            catalog,
            output,
            transaction: None,
            prepared,
            cascades: Cascades::default(),
            announced: None,
            span,
            has_rotated: false,
        }
    }

    /// Follows the binlog until something fails, or a signal asks for a blocking snapshot.
    pub(crate) async fn follow(&mut self, queries: &mut Conn) -> Result<(), MySqlError> {
        let (env, config) = (self.output.env, self.output.config);
        let position = &self.output.position;
        let by_gtids = config.uses_gtids
            && position.has_full_gtids()
            && has_gtids(queries, config.flavor).await?;
        tracing::info!("streaming the binlog from {}:{}", position.file, position.position);
        let mut dump = Dump::follow(config, position, by_gtids).await?;
        self.output.out.meter.connected();
        let every = config.options.heartbeat.as_ref().map(|heartbeat| heartbeat.every_ms);
        let every = Duration::from_millis(every.unwrap_or(86_400_000));
        let mut beat = env.now() + every;
        self.announced = None;
        let mut barrier = Barrier::default();
        let mut announcer = crate::definitions::Announcer::default();
        let mut log_end = None;
        if config.options.is_copy {
            log_end =
                Some(super::server::end_of_log(queries, config.flavor, 0).await?.coordinates());
        }
        while self.transaction.is_some() || !self.output.incremental.is_blocked() {
            let read =
                coordinates(&dump.file, dump.span.end).max(self.output.position.coordinates());
            if log_end.take_if(|end| self.transaction.is_none() && read >= *end).is_some() {
                self.output.out.caught_up().await;
            }
            let repair_due = match self.transaction {
                None => crate::repair::request_due(&config.options, env.now()),
                Some(_) => None,
            };
            if self.transaction.is_none()
                && let Some(request) = config.options.converge.take_request()
            {
                Box::pin(self.output.reread(&self.catalog, queries, request)).await?;
                continue;
            }
            if self.cascades.is_outdated() {
                Box::pin(self.cascades.refresh(queries, config)).await?;
            }
            if self.transaction.is_none()
                && let Some(number) = config.options.converge.pending_barrier()
            {
                let read = coordinates(&dump.file, dump.span.end);
                Box::pin(barrier.advance(number, read, &mut self.output, queries)).await?;
            }
            if self.transaction.is_none() && self.announced.is_none() {
                self.output.follow_rule(&mut self.catalog)?;
                self.output
                    .load(&self.catalog.schemas, coordinates(&dump.file, dump.span.end))
                    .await?;
                self.output.settle_definitions(&mut announcer, &mut self.catalog).await;
            }
            let wake = repair_due.map_or(beat, |due| due.min(beat));
            if !self.receive(&mut dump, wake).await? && env.now() >= beat {
                self.output.heartbeat(queries).await?;
                beat = env.now() + every;
            }
        }
        Ok(())
    }

    /// Handles the next event. Returns false if something else is due before one comes.
    async fn receive(&mut self, dump: &mut Dump, until: env::Instant) -> Result<bool, MySqlError> {
        let (env, config) = (self.output.env, self.output.config);
        let ready = tokio::select! {
            biased;
            event = dump.next() => Some(event),
            () = std::future::ready(()) => None,
        };
        let event = match ready {
            Some(event) => event,
            None => {
                self.output.out.flush().await;
                self.output.incremental.loads.stream_is_idle();
                tokio::select! {
                    biased;
                    event = dump.next() => event,
                    () = config.options.converge.requested.notified() => return Ok(false),
                    () = env.sleep_until(until) => return Ok(false),
                }
            }
        };
        let ended = || Error::Retry("the server ended the binlog stream".to_owned());
        let event = event?.ok_or_else(ended)?;
        self.span = dump.span;
        self.event(&event, &dump.file).await?;
        self.output.out.meter.reading(self.transaction.as_ref().map(|_| self.output.at() / 1000));
        Ok(true)
    }

    async fn event(&mut self, event: &Event, file: &str) -> Result<(), MySqlError> {
        let (header, logged) = (event.header(), Logged::of(event)?);
        let position = &mut self.output.position;
        if header.timestamp() != 0 {
            position.at = header.timestamp().into();
        }
        if matches!(logged, Logged::MariaGtid { .. } | Logged::Query(_) | Logged::Control(_)) {
            position.server_id = header.server_id();
        }
        match logged {
            Logged::Heartbeat | Logged::Payload => return Ok(()),
            Logged::Rotate if position.file != file => {
                position.file_origin = None;
                self.has_rotated = coordinates(file, 0) > position.coordinates();
                (position.file, position.position) = (file.to_owned(), self.span.start);
                (position.events, position.rows) = (0, 0);
            }
            Logged::FormatDescription(origin) => {
                position.file_origin = Some(origin);
                super::renames::advance(&self.output.config.options, position)?;
                // Keeps the offset of a connector with quiet tables ahead of purges. A connection by
                // GTIDs may also begin in an earlier file.
                if std::mem::take(&mut self.has_rotated) {
                    self.output.out.checkpoint(self.output.position.clone()).await;
                }
            }
            Logged::Gtid { id, committed_at } => {
                self.expect_no_transaction()?;
                // An anonymous transaction cannot be found by GTIDs.
                if id.is_none() {
                    self.output.position.gtids = None;
                }
                (self.announced, self.output.committed_at) =
                    (Some((id, self.span.start)), committed_at);
            }
            Logged::MariaGtid { id, is_standalone, is_void, is_xa } => {
                self.expect_no_transaction()?;
                self.announced = Some((Some(id), self.span.start));
                self.begin(Transaction { is_standalone, is_void, is_xa, ..Transaction::default() });
            }
            Logged::Control(control) => self.control(control).await?,
            Logged::Query(query) => self.query(&query).await?,
            Logged::Incident => {
                self.unreadable("the server logged an incident, so changes are missing")?
            }
            other => self.collect(other).await?,
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.event += 1;
        }
        Ok(())
    }

    /// A transaction without an end is one whose events were lost, for example in decompression.
    fn expect_no_transaction(&mut self) -> Result<(), MySqlError> {
        match (self.transaction.take(), self.announced.take()) {
            (None, None) => Ok(()),
            _ => self.unreadable("the previous transaction is incomplete"),
        }
    }

    fn begin(&mut self, mut transaction: Transaction) {
        let (gtid, announced_at) = self.announced.take().unwrap_or((None, self.span.start));
        let (position, start) = (&mut self.output.position, self.span.start);
        // The counts of an offset hold only for the transaction that it names. Earlier versions
        // stored position 0 inside compressed transactions.
        if ![start, announced_at, 0].contains(&position.position) {
            (position.events, position.rows) = (0, 0);
        }
        position.position = start;
        position.open_gtid = gtid.as_deref().map(Into::into);
        transaction.delivered = (position.events, position.rows);
        transaction.id =
            gtid.clone().unwrap_or_else(|| format!("file={},pos={start}", position.file));
        self.transaction = Some(Transaction { gtid, ..transaction });
    }

    /// Takes the open transaction. In MySQL, a statement outside one is its own.
    fn take_transaction(&mut self) -> Transaction {
        if self.transaction.is_none() {
            self.begin(Transaction { is_standalone: true, ..Transaction::default() });
        }
        self.transaction.take().unwrap_or_default()
    }

    /// Moves the position past a transaction, which ends with the current event.
    fn pass(&mut self, transaction: &Transaction) {
        let position = &mut self.output.position;
        if let Some(gtid) = &transaction.gtid {
            let mut gtids = Gtids::read(position.gtids.as_deref().unwrap_or_default());
            gtids.add(gtid);
            position.gtids = Some(gtids.to_string());
            position.snapshot_gtids.take_if(|seen| gtids.contains(&Gtids::read(seen)));
        }
        position.open_gtid = None;
        (position.position, position.events, position.rows) = (self.span.end, 0, 0);
    }

    async fn control(&mut self, control: Control) -> Result<(), MySqlError> {
        match control {
            Control::Begin { thread, is_xa } if self.transaction.is_none() => {
                self.begin(Transaction { thread: Some(thread), is_xa, ..Transaction::default() });
                return Ok(());
            }
            Control::Begin { .. } | Control::Savepoint(_) | Control::RollbackTo(_) => {
                return self.collect(Logged::Control(control)).await;
            }
            Control::XaCommit(ref xid) => {
                self.commit_prepared(xid).await?;
                self.output.out.meter.committed();
            }
            Control::Commit => self.output.out.meter.committed(),
            _ => {}
        }
        let mut transaction = self.take_transaction();
        match control {
            Control::Rollback if !transaction.rows.roll_back(None) => {
                self.rolled_back_too_late()?
            }
            Control::XaPrepare(xid) => {
                let rows = std::mem::take(&mut transaction.rows);
                self.prepared.insert(xid, rows, &self.output.position);
            }
            Control::XaRollback(xid) => drop(self.prepared.remove(&xid)),
            // XA COMMIT … ONE PHASE, of more rows than were held.
            Control::Commit if transaction.is_xa && !transaction.rows.is_whole() => {
                let (file, start) =
                    (self.output.position.file.clone(), self.output.position.position);
                self.transaction = Some(transaction);
                self.read_again(&file, start).await?;
                transaction = self.take_transaction();
            }
            _ => {}
        }
        self.write_held(&mut transaction).await?;
        self.pass(&transaction);
        self.output.end(&transaction).await;
        Ok(())
    }

    /// Puts the rows of a prepared transaction into the one that commits it.
    async fn commit_prepared(&mut self, xid: &str) -> Result<(), MySqlError> {
        let transaction = Transaction { xa_rows: Some(0), ..self.take_transaction() };
        let transaction = self.transaction.insert(transaction);
        match self.prepared.commit(self.output.config, xid, &self.output.position).await? {
            Some(Prepared::Held(events)) => {
                events.into_iter().for_each(|event| transaction.rows.push(event, 0));
                Ok(())
            }
            Some(Prepared::Logged(file, start)) => self.read_again(&file, start).await,
            None => self.unreadable(&format!(
                "XA transaction {xid} is committed, but the binlog with its rows was purged"
            )),
        }
    }

    /// Reads the rows of an XA transaction that is now committed from the binlog.
    async fn read_again(&mut self, file: &str, start: u64) -> Result<(), MySqlError> {
        let (transaction, rows) = (self.take_transaction(), Default::default());
        self.transaction =
            Some(Transaction { xa_rows: Some(0), is_xa: false, rows, ..transaction });
        let mut dump = Dump::scan(self.output.config, file, start).await?;
        while let Some(event) = dump.next().await? {
            match Logged::of(&event)? {
                Logged::Control(Control::XaPrepare(_) | Control::Commit) => return Ok(()),
                Logged::Query(query) => drop(self.parse(&query).await?),
                other => self.collect(other).await?,
            }
        }
        Err(Error::Retry(format!("the server ended the binlog within {file}:{start}")).into())
    }

    /// Handles the events inside a transaction that are no statements.
    async fn collect(&mut self, logged: Logged<'_>) -> Result<(), MySqlError> {
        let Some(transaction) = &mut self.transaction else {
            return match logged {
                Logged::Rows(_) => self.unreadable("the offset is inside a transaction"),
                _ => Ok(()),
            };
        };
        match logged {
            Logged::TableMap(number, event) => {
                drop(transaction.maps.insert(number, event.to_vec()))
            }
            Logged::RowsQuery(sql) if self.output.config.includes_query => {
                transaction.query = Some(String::from_utf8_lossy(sql).into());
            }
            Logged::Control(Control::Savepoint(name)) => transaction.rows.savepoint(name),
            Logged::Control(Control::RollbackTo(name)) => {
                let is_undone = transaction.rows.roll_back(Some(&name));
                if !is_undone && !transaction.is_xa {
                    self.rolled_back_too_late()?;
                }
            }
            Logged::Rows(event) => {
                let mut transaction = self.take_transaction();
                self.hold(&mut transaction, event).await?;
                self.transaction = Some(transaction);
            }
            _ => {}
        }
        Ok(())
    }

    async fn hold(
        &mut self,
        transaction: &mut Transaction,
        event: RowsEvent,
    ) -> Result<(), MySqlError> {
        let Some(map) = transaction.maps.get(&event.table) else {
            return self.unreadable("a row event has no table map event");
        };
        self.cascades.check(self.output.config, map, &event)?;
        let at = At { position: &self.output.position, end: self.span.end };
        // A prepared transaction may commit only after the read that makes up for its rows.
        let table = || TableMap::table(map).filter(|_| !transaction.is_xa);
        let decoder = match self.catalog.decoder(map, at).await {
            Err(error) if table().is_some_and(|id| self.output.parks(&id, &error)) => None,
            decoder => decoder?,
        };
        let Some(decoder) = decoder else {
            self.output.out.meter.filtered();
            return Ok(());
        };
        if let Some(setting) = event.partial {
            let (database, table) = &decoder.id;
            let cause = format!(
                "a session changed {setting}, so rows of {database}.{table} are incomplete"
            );
            let is_parked = !transaction.is_xa
                && self.output.parks(&decoder.id, &MySqlError::Wrong(cause.clone()));
            return if is_parked { Ok(()) } else { self.unreadable(&cause) };
        }
        let bytes = event.images.len() + size_of::<Held>();
        let bytes = bytes + transaction.query.as_ref().map_or(0, |query| query.len());
        let (index, query) = (transaction.event, transaction.query.clone());
        let (start, at) = (self.span.start, self.output.position.at);
        transaction.rows.push(Held { decoder, event, index, start, at, query }, bytes);
        match transaction.rows.bytes() > HELD_BYTES_MAX {
            true if transaction.is_xa => drop(transaction.rows.take()),
            true => self.write_held(transaction).await?,
            false => {}
        }
        Ok(())
    }

    async fn write_held(&mut self, transaction: &mut Transaction) -> Result<(), MySqlError> {
        for held in transaction.rows.take() {
            self.output.rows(transaction, &held, &mut self.catalog, self.span).await?;
        }
        Ok(())
    }

    /// Parses a statement, and stops if it writes a captured table without row events.
    async fn parse(&mut self, query: &Query) -> Result<Parsed, MySqlError> {
        let (parsed, config) = (self.catalog.server.parse(query).await?, self.output.config);
        let written: &[TableId] = match &parsed.statement {
            Ok(Statement::Write(tables)) => tables,
            Ok(Statement::CreateTable { id, body: Body::Select, .. }) => std::slice::from_ref(id),
            Ok(Statement::Call(database)) if config.takes_database(database)? => {
                self.logged_as_statement(&format!("a stored function of {database}"))?;
                &[]
            }
            Ok(_) => &[],
            Err(error) if config.skip_ddl => {
                tracing::warn!("{error}");
                &[]
            }
            Err(error) => {
                return Err(MySqlError::Wrong(format!(
                    "{error}. To skip such statements, set \
                     schema.history.internal.skip.unparseable.ddl=true"
                )));
            }
        };
        for id in written {
            let is_temporary =
                query.uses_temporary_table && !self.catalog.schemas.tables.contains_key(id);
            let is_captured = !is_temporary && config.takes(&id.0, &id.1)?;
            if is_captured && !self.parks_unlogged(id) {
                self.logged_as_statement(&format!("{}.{}", id.0, id.1))?;
            } else if !is_temporary && !is_captured && config.takes_database(&id.0)? {
                self.repair_database(&id.0)?;
            }
        }
        Ok(parsed)
    }

    async fn query(&mut self, query: &Query) -> Result<(), MySqlError> {
        let mut transaction = self.take_transaction();
        let is_new = transaction.event >= transaction.delivered.0 && !transaction.is_void;
        match self.parse(query).await? {
            Parsed {
                statement: Ok(Statement::Other | Statement::Write(_) | Statement::Call(_)),
                ..
            } => {}
            Parsed { statement: Ok(statement), sql } if is_new => {
                self.ddl(&mut transaction, &statement, (&query.database, &sql)).await?;
            }
            _ => {}
        }
        if transaction.is_standalone {
            self.pass(&transaction)
        } else {
            self.transaction = Some(transaction);
        }
        Ok(())
    }

    /// Applies a DDL statement: first to the history, then in a record.
    async fn ddl(
        &mut self,
        transaction: &mut Transaction,
        statement: &Statement,
        (database, ddl): (&str, &str),
    ) -> Result<(), MySqlError> {
        let config = self.output.config;
        self.cascades.note_ddl(ddl, coordinates(&self.output.position.file, self.span.end));
        super::rule::follow_statement(config, statement, &self.catalog.schemas)?;
        let replaced = self.output.follow_ddl(statement, &self.catalog.schemas)?;
        let at = At { position: &self.output.position, end: self.span.end };
        let count = self.catalog.schemas.tables.len();
        let changes = self.catalog.apply(statement, at).await?;
        for (database, table) in changes.iter().filter_map(Change::table).chain(&replaced) {
            self.output.incremental.altered(&[database, table]);
        }
        for path in super::rule::accept_statement(config, statement, &self.catalog.schemas)? {
            self.output.incremental.altered(&path.each_ref());
        }
        self.output.store_definitions(&self.catalog.schemas, &replaced)?;
        if let Statement::CreateTable { id, .. } = statement
            && self.catalog.schemas.tables.len() > count
        {
            Box::pin(self.output.table_created(id, &self.catalog.schemas)).await?;
        }
        if transaction.is_standalone {
            self.pass(transaction);
        } else if !changes.is_empty() {
            // CREATE TABLE … SELECT, whose rows follow.
            self.write_held(transaction).await?;
            (self.output.position.events, self.output.position.rows) = (transaction.event + 1, 0);
        }
        if let Statement::Truncate(id) = statement {
            self.output.incremental.truncated(&[&id.0, &id.1].map(|it| it.as_str().into()));
            if let Some(mapped) = self.catalog.truncated(id).await? {
                if crate::converge::follows_truncate(&config.options, &mapped.table) {
                    self.output.tables_changed(vec![id.clone()])?;
                }
                // Debezium has the times of statements in milliseconds.
                self.output.committed_at -= self.output.committed_at % 1000;
                let is_transaction = config.flavor == Flavor::MariaDb
                    && crate::converge::publishes_truncate(&config.options, &mapped.table);
                self.output.truncate(transaction, &mapped, self.span, is_transaction).await;
            }
        }
        if !changes.is_empty() {
            let entry = Entry { database, ddl, changes: &changes };
            self.catalog.store(&entry, &self.output.position).await?;
            self.output.schema_change(transaction, &entry, self.span).await?;
        }
        Ok(())
    }

    /// Has the captured tables of a database read again, since the binlog does not say which of them a
    /// trigger or a view has passed a write on to.
    fn repair_database(&self, database: &str) -> Result<(), MySqlError> {
        let config = self.output.config;
        let cause = "a write in its database was logged as a statement, and may have changed it through \
                     a trigger or a view; use binlog_format=ROW in every session";
        for (_, table) in self.catalog.schemas.tables.keys().filter(|id| id.0 == database) {
            if config.takes(database, table)? {
                let name = format!("{database}.{table}");
                crate::repair::report(&config.options, Distortion::LoggedStatement, &name, cause)
                    .map_err(Error::from)?;
            }
        }
        Ok(())
    }

    /// Returns whether a copy has parked a table for a write without row events.
    fn parks_unlogged(&self, id: &TableId) -> bool {
        let cause = "a write was logged as a statement; every session needs binlog_format=ROW";
        self.transaction.as_ref().is_none_or(|it| !it.is_xa)
            && self.output.parks(id, &MySqlError::Wrong(cause.to_owned()))
    }

    fn logged_as_statement(&self, what: &str) -> Result<(), MySqlError> {
        self.unreadable(&format!(
            "a write to {what} was logged as a statement, without its rows; every session needs \
             binlog_format=ROW"
        ))
    }

    fn rolled_back_too_late(&self) -> Result<(), MySqlError> {
        self.unreadable(
            "a transaction of more than 32 MiB rolled back rows that were already written",
        )
    }

    /// Stops at changes that cannot be delivered, unless the user chose to lose them.
    fn unreadable(&self, reason: &str) -> Result<(), MySqlError> {
        let text = format!("{}:{}: {reason}", self.output.position.file, self.span.start);
        if self.output.config.skips_unreadable {
            tracing::warn!("skipping {text}");
            let status = self.output.config.options.log.status();
            let warning = format!("changes were skipped, last at {text}");
            status.distorted(Distortion::SkippedEvents, "", &warning);
            return Ok(());
        }
        Err(MySqlError::Wrong(format!(
            "{text}. To take a new snapshot, delete the connector's offsets; to continue without \
             these changes, set event.deserialization.failure.handling.mode=warn"
        )))
    }
}
