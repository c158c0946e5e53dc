//! Starts a node's LDAP directory, audit log and change history.

use std::sync::Arc;

use config::ServerConfig;
use env::Env;
use ldap::{Directory, LdapClient, LdapServers, Settings};
use requests::{AuditLog, AuditQueue, History, Identity};

use crate::error::StartError;

/// `stand_in` takes the place of the configured LDAP servers.
pub(crate) async fn start(
    env: &Env,
    config: &ServerConfig,
    stand_in: Option<Arc<dyn LdapClient>>,
) -> Result<(Identity, Option<AuditQueue>), StartError> {
    let invalid = |error: ldap::SettingsError| StartError::Unsupported(error.to_string());
    let (audit, queue) = AuditLog::new(env, config);
    if let Some(AuditQueue { topic, .. }) = &queue {
        metadata::controller::validate_topic_name(topic)
            .map_err(|error| StartError::Unsupported(format!("audit.log.topic: {error}")))?;
    }
    let mut directory = None;
    if let Some(settings) = Settings::read(config).map_err(invalid)? {
        let client = match stand_in {
            Some(client) => client,
            None => Arc::new(LdapServers::new(env.files(), &settings).map_err(invalid)?),
        };
        directory = Some(Directory::start(env, settings, client).await);
    }
    let history = History::new(env, config, crate::settings::metadata_dir(config));
    let process_login = crate::schema_checks::process_login(env, config);
    Ok((Identity { directory, audit, history, process_login, ..Identity::default() }, queue))
}
