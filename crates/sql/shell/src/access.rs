//! How to authenticate and whom to trust, whichever server the shell talks to.

use std::path::PathBuf;

use cli::client_file::{self, Properties};
use cli::discovery::Service;
use env::Env;
use sql_client::Server;
use web::Credentials;
use web::client::Target;

use crate::arguments::LOCAL_URL;
use crate::{Arguments, Error};

/// The node on this machine, without and with `services.expose`.
const LOCAL_URLS: [&str; 2] = [LOCAL_URL, "https://localhost:8088"];

pub(crate) struct Access {
    properties: Properties,
    credentials: Option<Credentials>,
    /// The login is the one that `ottla start --secure` saved, which no other server may see.
    is_saved: bool,
    /// The server with which the shell starts.
    pub(crate) url: String,
}

impl Access {
    pub(crate) fn new(env: &Env, arguments: &Arguments) -> Result<Self, Error> {
        let usage = |error: &dyn std::fmt::Display| Error::Usage(error.to_string());
        let mut options = arguments.cluster.clone();
        // As in ksqlDB's CLI, a password without a user is not an error.
        options.login_password = options.login_password.filter(|_| options.login_user.is_some());
        let given = options.login().map_err(|error| usage(&error))?;
        let file = options.resolved().config.map(PathBuf::from);
        let own = Service::by_default(env, arguments.url.as_deref(), &options, &system_topics::SQL);
        if let Some(own) = own.map_err(|error| usage(&error))? {
            let is_saved = file.is_none() && given.is_none();
            let credentials = own.login_with(given);
            return Ok(Access { properties: own.properties, credentials, is_saved, url: own.url });
        }
        let url = arguments.url.as_deref().unwrap_or(LOCAL_URL);
        let saved = client_file::of_secure_node(env).map(PathBuf::from);
        let saved =
            saved.filter(|_| LOCAL_URLS.contains(&url) && file.is_none() && given.is_none());
        let is_saved = saved.is_some();
        let mut properties = Properties::default();
        if let Some(path) = file.as_ref().or(saved.as_ref()) {
            let bytes =
                env.files().read(path).map_err(|error| Error::file(path.display(), &error))?;
            let parsed = config::properties::parse(&bytes)
                .map_err(|error| Error::file(path.display(), &error))?;
            parsed.into_iter().for_each(|property| properties.set(&property.name, property.value));
        }
        let credentials = given.or_else(|| client_file::credentials(&properties));
        Ok(Access { properties, credentials, is_saved, url: url.to_owned() })
    }

    pub(crate) fn server(&self, env: &Env, url: &str) -> Result<Server, Error> {
        let url = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
        let invalid =
            || Error::Usage("the server's URL must have the form http://host:port".to_owned());
        let target = Target::parse(&url).filter(|_| !url.contains('@')).ok_or_else(invalid)?;
        let settings = client_file::tls_settings(&self.properties);
        let tls = target.is_tls.then(|| tls::Connector::checked(env.files(), settings));
        let tls = tls.transpose().map_err(|error| Error::Usage(error.to_string()))?;
        let credentials = self
            .credentials
            .clone()
            .filter(|_| !self.is_saved || url == self.url || LOCAL_URLS.contains(&url.as_str()));
        Ok(Server::new(env, &target, tls, credentials.map(Into::into)))
    }
}
