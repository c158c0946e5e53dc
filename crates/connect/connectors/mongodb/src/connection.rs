//! A lazily created client of a deployment, and commands with a time limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bson::{Document, RawDocumentBuf, cstr, doc};
use connector::Report;
use env::Env;
use futures_util::StreamExt;
use mongodb::options::{ClientOptions, RunCursorCommandOptions, Tls};
use mongodb::raw_batch_cursor::{RawBatch, RawBatchCursor};
use mongodb::{Client, ClientSession};
use tokio::sync::Mutex;

use crate::error::Error;
use crate::uri::Uri;

/// Shorter than the driver's default, so that a task's status soon shows why it waits.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Validation and `connector test` must end within ten seconds.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Applies unless the connection string has `socketTimeoutMS`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct Connection {
    env: Env,
    uri: Uri,
    deployment: Mutex<Option<Deployment>>,
}

/// A client that has reached a server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Deployment {
    client: Client,
    timeout: Duration,
    /// Whether the client talks only to the seed, because the members' names are unreachable.
    is_pinned: bool,
    /// A standalone server acknowledges what is only in memory, even for `w=majority`.
    needs_journal: Arc<AtomicBool>,
    pub(crate) has_retryable_writes: bool,
}

/// The batches of a command that returns a cursor.
pub(crate) struct Cursor {
    batches: RawBatchCursor,
    timeout: Duration,
}

impl Connection {
    pub(crate) fn new(env: &Env, uri: Uri) -> Self {
        Connection { env: env.clone(), uri, deployment: Mutex::new(None) }
    }

    /// A connection that gives up quickly.
    pub(crate) fn probe(env: &Env, mut uri: Uri) -> Self {
        uri.parsed.server_selection_timeout = Some(PROBE_TIMEOUT);
        uri.socket_timeout = Some(PROBE_TIMEOUT + Duration::from_millis(500));
        Connection::new(env, uri)
    }

    /// Connects on first use. The client is kept, since it knows the members of the replica set.
    pub(crate) async fn get(&self) -> Result<Deployment, Error> {
        let mut deployment = self.deployment.lock().await;
        match &*deployment {
            Some(known) => Ok(known.clone()),
            None => Ok(deployment.insert(Box::pin(self.connect()).await?).clone()),
        }
    }

    /// After an error, lets a pinned client look for the primary again. Returns whether it did.
    pub(crate) async fn unpin(&self) -> bool {
        self.deployment.lock().await.take_if(|known| known.is_pinned).is_some()
    }

    /// Reports the steps up to authentication.
    pub(crate) async fn check(&self, report: &mut Report) -> Option<Deployment> {
        match self.get().await {
            Ok(deployment) => {
                report.good("address", format!("{} accepts connections", self.uri.hosts.join(",")));
                report.good("login", "authentication succeeded");
                return Some(deployment);
            }
            Err(Error::Unavailable(reason)) => {
                report.bad("address", reason);
                report.skipped(&["login"]);
            }
            Err(Error::Tls(reason)) => report.bad("TLS", reason),
            Err(error) => report.bad("login", error.to_string()),
        }
        None
    }

    async fn connect(&self) -> Result<Deployment, Error> {
        let timeout = self.uri.socket_timeout.unwrap_or(REQUEST_TIMEOUT);
        let mut options = limited(timeout, self.options()).await?;
        let retries = options.retry_writes != Some(false);
        let open = |options: ClientOptions| {
            let client =
                Client::with_options(options).map_err(|error| match Error::from(error) {
                    Error::Unavailable(reason) => {
                        Error::Tls(format!("cannot read a TLS file: {reason}"))
                    }
                    other => other,
                })?;
            Ok::<_, Error>(Deployment {
                client,
                timeout,
                is_pinned: false,
                needs_journal: Arc::default(),
                has_retryable_writes: false,
            })
        };
        // The Java driver talks directly to a single host without `replicaSet`, so such configs may
        // name a replica set whose members have unreachable names, as is common with containers.
        let is_single_seed = !self.uri.is_srv
            && options.hosts.len() == 1
            && options.repl_set_name.is_none()
            && options.direct_connection.is_none()
            && options.load_balanced != Some(true);
        let discovering = options.clone();
        if is_single_seed {
            options.direct_connection = Some(true);
        }
        let mut seed = open(options)?;
        let hello = seed.hello().await?;
        let is_replica_set = hello.contains_key("setName");
        let is_cluster = is_replica_set || hello.get_str("msg").is_ok_and(|msg| msg == "isdbgrid");
        seed.has_retryable_writes = retries && is_cluster;
        seed.needs_journal.store(!is_cluster, Ordering::Relaxed);
        if !(is_single_seed && is_replica_set) {
            return Ok(seed);
        }
        let set = Deployment { has_retryable_writes: retries, ..open(discovering)? };
        let is_primary =
            hello.get_bool("isWritablePrimary").or_else(|_| hello.get_bool("ismaster"));
        if is_primary.unwrap_or(false) && limited(PROBE_TIMEOUT, set.hello()).await.is_err() {
            Ok(Deployment { is_pinned: true, ..seed })
        } else {
            Ok(set)
        }
    }

    async fn options(&self) -> Result<ClientOptions, Error> {
        let mut options = ClientOptions::parse(self.uri.parsed.clone()).await?;
        options.server_selection_timeout.get_or_insert(SELECTION_TIMEOUT);
        options.app_name.get_or_insert_with(|| "ottla".to_owned());
        options.server_api.clone_from(&self.uri.server_api);
        if let Some(Tls::Enabled(tls)) = &mut options.tls {
            // Without a CA file the driver would trust only its built-in roots.
            let has_system_file = self.env.files().exists(env::SYSTEM_CA_FILE).unwrap_or(false);
            tls.ca_file_path = (tls.ca_file_path.take())
                .or_else(|| self.uri.ca_file.clone())
                .or_else(|| has_system_file.then(|| env::SYSTEM_CA_FILE.into()));
            tls.cert_key_file_path =
                tls.cert_key_file_path.take().or_else(|| self.uri.certificate_file.clone());
        }
        Ok(options)
    }
}

impl Deployment {
    async fn hello(&self) -> Result<Document, Error> {
        match self.command("admin", doc! { "hello": 1 }).await {
            // CommandNotFound: older than MongoDB 4.4.2.
            Err(Error::Server { code: 59, .. }) => {
                self.command("admin", doc! { "isMaster": 1 }).await
            }
            other => other,
        }
    }

    /// Runs a command on the primary.
    pub(crate) async fn command(
        &self,
        database: &str,
        command: Document,
    ) -> Result<Document, Error> {
        self.raw_command(database, RawDocumentBuf::try_from(&command)?, None).await
    }

    async fn raw_command(
        &self,
        database: &str,
        command: RawDocumentBuf,
        session: Option<&mut ClientSession>,
    ) -> Result<Document, Error> {
        let database = self.client.database(database);
        let mut action = database.run_raw_command(command);
        if let Some(session) = session {
            action = action.session(session);
        }
        limited(self.timeout, async { Ok(action.await?) }).await
    }

    pub(crate) async fn session(&self) -> Result<ClientSession, Error> {
        Ok(self.client.start_session().await?)
    }

    /// Runs a command with the write concern of the connection string, which the driver does not add
    /// to raw commands.
    pub(crate) async fn write(
        &self,
        database: &str,
        mut command: RawDocumentBuf,
        session: Option<&mut ClientSession>,
    ) -> Result<Document, Error> {
        let concern = self.client.write_concern().map(bson::serialize_to_document).transpose()?;
        let concern = concern.unwrap_or_default();
        if self.needs_journal.load(Ordering::Relaxed) && !concern.contains_key("j") {
            let (mut command, mut concern) = (command.clone(), concern.clone());
            concern.insert("j", true);
            command.append(cstr!("writeConcern"), RawDocumentBuf::try_from(concern)?);
            match self.raw_command(database, command, None).await {
                // The server has no journal, and has written nothing.
                Err(error) if error.rejects_option("'j' option") => {
                    self.needs_journal.store(false, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        if !concern.is_empty() {
            command.append(cstr!("writeConcern"), RawDocumentBuf::try_from(concern)?);
        }
        self.raw_command(database, command, session).await
    }

    /// Opens a cursor with the connection string's read preference. A `batch_size` of 0 leaves the
    /// size of later batches to the server; `wait` is for change streams.
    pub(crate) async fn cursor(
        &self,
        database: &str,
        command: Document,
        batch_size: u32,
        wait: Option<Duration>,
    ) -> Result<Cursor, Error> {
        let mut options = RunCursorCommandOptions::default();
        options.selection_criteria = self.client.selection_criteria().cloned();
        (options.batch_size, options.max_time) = (Some(batch_size), wait);
        let database = self.client.database(database);
        let action = database.run_cursor_command(command).with_options(options);
        let batches = limited(self.timeout, async { Ok(Box::pin(action.batch()).await?) }).await?;
        Ok(Cursor { batches, timeout: self.timeout + wait.unwrap_or_default() })
    }
}

impl Cursor {
    /// Returns `None` once the server has closed the cursor.
    pub(crate) async fn next(&mut self) -> Result<Option<RawBatch>, Error> {
        limited(self.timeout, async { Ok(self.batches.next().await.transpose()?) }).await
    }
}

/// Copies the documents out of a batch.
pub(crate) fn documents(batch: &RawBatch) -> Result<Vec<RawDocumentBuf>, Error> {
    let mut documents = Vec::new();
    for value in batch.doc_slices()? {
        let invalid = || Error::Fatal("MongoDB returned a value that is not a document".to_owned());
        documents.push(value?.as_document().ok_or_else(invalid)?.to_owned());
    }
    Ok(documents)
}

async fn limited<T>(
    timeout: Duration,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let late = |_| Error::Unavailable(format!("MongoDB did not respond within {timeout:?}"));
    tokio::time::timeout(timeout, request).await.map_err(late)?
}
