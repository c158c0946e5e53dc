//! Serves `ottla config … cluster`.

use std::sync::Arc;
use std::time::Duration;

use broker::commands::{Command, Handler, Malformed, Need, Rejection, Reply, Row, table};
use cluster_settings::{Alteration, Edits, Holdings, Response, STORES, Stored};
use metadata::Image;
use requests::RequestContext;
use system_topics::jobs::ICEBERG_TABLE;
use web::audit::{self, Outcome, Trail};
use wire::{Bytes, ErrorCode};

use super::{ClusterSettings, probes};

/// The response waits this long for the brokers to say what a change means for them.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Describes the cluster settings, after the alteration if that is not empty.
pub(super) struct Settings;

impl Command for Settings {
    type Request = Alteration;
    type Response = Response;

    const ROW: &'static Row = table::DESCRIBE_SETTINGS;

    fn row(alteration: &Alteration) -> &'static Row {
        if alteration.is_empty() { Self::ROW } else { table::ALTER_SETTINGS }
    }

    fn decode(bytes: &Bytes) -> Result<Alteration, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(response: Response) -> Reply {
        serde_json::to_vec(&response).unwrap_or_default().into()
    }

    fn reject(rejection: Rejection) -> Reply {
        let denied = |text: &str| Response::error(ErrorCode::ClusterAuthorizationFailed, text);
        Self::encode(match rejection {
            // The error would quote the request, which may have a secret.
            Rejection::Malformed(_) => {
                Response::error(ErrorCode::InvalidRequest, "the request is not valid")
            }
            Rejection::Denied(_, Need::SuperUserIfAuthorizer) => {
                denied("only a super user may change the cluster settings")
            }
            Rejection::Denied(..) => {
                denied("the cluster settings require DescribeConfigs on the cluster")
            }
        })
    }

    fn audit_denial(sender: &RequestContext, alteration: &Alteration) {
        if !alteration.is_empty() {
            begin_action(sender, alteration);
            audit::finish(Outcome::Denied(ErrorCode::ClusterAuthorizationFailed.name().to_owned()));
        }
    }
}

impl ClusterSettings {
    pub(super) fn handler(self: Arc<Self>, trail: Trail) -> Handler<Settings> {
        Box::new(move |sender, alteration| {
            let this = Arc::clone(&self);
            let sender = sender.clone();
            Box::pin(trail.scope(sender.client_address.ip(), async move {
                let describe = |()| Response::Settings(this.stored().describe());
                if alteration.is_empty() {
                    return describe(());
                }
                begin_action(&sender, &alteration);
                let response =
                    this.alter(&sender, &alteration).await.map_or_else(|it| it, describe);
                audit::finish(outcome(&response));
                response
            }))
        })
    }

    async fn alter(
        &self,
        sender: &RequestContext,
        alteration: &Alteration,
    ) -> Result<(), Response> {
        self.load_key().await;
        self.check(alteration)?;
        for (name, url) in alteration.changes() {
            let is_store = STORES.iter().any(|(setting, _)| *setting == name);
            if let Some(url) = url.filter(|url| is_store && !url.is_empty())
                && let Some(error) = probes::access_error(&self.env, url).await
            {
                let id = self.node().id;
                return Err(invalid(format!("broker {id} cannot use this {name}: {error}")));
            }
        }
        // Again, because a topic may have been tiered while the store was asked.
        let edits = self.check(alteration)?;
        let stored = self.store(&edits, sender.passed_on()).await;
        stored.map_err(|error| Response::error(error.code, error.message))?;
        let confirmed = async {
            self.until_visible(&edits).await;
            self.until(|image| Stored::read(image).is_confirmed()).await;
        };
        tokio::select! {
            biased;
            () = confirmed => {}
            () = self.env.sleep(CONFIRMATION_TIMEOUT) => {}
        }
        Ok(())
    }

    fn check(&self, alteration: &Alteration) -> Result<Edits, Response> {
        let image = self.metadata.image();
        let (stored, holdings) = (Stored::read(&image), holdings(&image));
        alteration.edits(&self.node(), &stored, &holdings, self.env.random()).map_err(invalid)
    }
}

/// The audit log gets only the names, since the value of a misspelled setting may be a secret. The
/// history has the values that were stored.
fn begin_action(sender: &RequestContext, alteration: &Alteration) {
    audit::identify(&sender.principal.name, Some(sender.source.name()));
    audit::begin("AlterClusterSettings", "Cluster:kafka-cluster".to_owned());
    audit::detail("set", Vec::from_iter(alteration.set.keys().cloned()));
    audit::detail("delete", alteration.unset.clone());
}

fn outcome(response: &Response) -> Outcome {
    let Response::Error { code, .. } = response else { return Outcome::Success };
    match ErrorCode::from(*code) {
        ErrorCode::RequestTimedOut => Outcome::Unknown,
        code @ ErrorCode::ClusterAuthorizationFailed => Outcome::Denied(code.name().to_owned()),
        code => Outcome::Failure(code.name().to_owned()),
    }
}

fn invalid(reason: impl ToString) -> Response {
    Response::error(ErrorCode::InvalidConfig, reason)
}

pub(super) fn holdings(image: &Image) -> Holdings {
    let trashed = || {
        let topic = image.trash.iter().find(|it| probes::is_tiered(&it.configs))?;
        Some(format!("{} (in the trash)", topic.name))
    };
    let names = system_topics::Names::default();
    let is_backed_up = |name: &str| {
        system_topics::find(name).is_some_and(|row| row.backup != system_topics::Backup::Skip)
    };
    Holdings {
        has_secrets: !image.scram.credentials.is_empty()
            || image
                .topics
                .iter()
                .any(|it| names.holds_secrets(&it.name) && is_backed_up(&it.name)),
        tiered_topic: probes::tiered_topic(image).map(str::to_owned).or_else(trashed),
        has_built_in_tables: image.topics.id(system_topics::ICEBERG_CATALOG).is_some(),
        has_table_jobs: image.configs.of_jobs(&ICEBERG_TABLE).next().is_some(),
    }
}
