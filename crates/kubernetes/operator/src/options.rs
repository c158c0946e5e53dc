//! The command line.

use std::net::SocketAddr;

use clap::Parser;
use operator_core::Settings;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;

/// Runs Ottla on Kubernetes, from Strimzi's custom resources.
#[derive(Debug, Parser)]
#[command(name = "ottla-operator", version)]
pub(crate) struct Options {
    /// The Ottla image for resources that name none. Changing it restarts their pods.
    #[arg(long, env = "OTTLA_OPERATOR_IMAGE")]
    image: String,
    /// The pull policy of the pods that the operator creates.
    #[arg(long, env = "OTTLA_OPERATOR_IMAGE_PULL_POLICY", value_name = "POLICY")]
    #[arg(value_parser = ["Always", "IfNotPresent", "Never"])]
    image_pull_policy: Option<String>,
    /// The pull secrets of the pods that the operator creates.
    #[arg(long, env = "OTTLA_OPERATOR_IMAGE_PULL_SECRETS", value_name = "NAMES")]
    #[arg(value_delimiter = ',')]
    image_pull_secrets: Vec<String>,
    /// The namespaces to watch. The default is all.
    #[arg(long, env = "OTTLA_OPERATOR_WATCH_NAMESPACES", value_name = "NAMES")]
    #[arg(value_delimiter = ',')]
    pub(crate) watch_namespaces: Vec<String>,
    /// The operator's own namespace. The default is that of its ServiceAccount or kubeconfig.
    #[arg(long, env = "OTTLA_OPERATOR_NAMESPACE")]
    namespace: Option<String>,
    /// The name of the Lease for leader election.
    #[arg(long, env = "OTTLA_OPERATOR_LEASE", value_name = "NAME")]
    #[arg(default_value = "ottla-operator")]
    pub(crate) lease: String,
    /// The DNS domain of the Kubernetes cluster.
    #[arg(long, env = "OTTLA_OPERATOR_CLUSTER_DOMAIN", value_name = "DOMAIN")]
    #[arg(default_value = "cluster.local")]
    cluster_domain: String,
    /// The address of /live, /ready and /metrics.
    #[arg(long, env = "OTTLA_OPERATOR_LISTEN", value_name = "ADDRESS")]
    #[arg(default_value = "0.0.0.0:8080")]
    pub(crate) listen: SocketAddr,
    /// Reconciles every resource at this interval, which reverts changes made with Kafka's own
    /// tools. By default, or with 0, only changes in Kubernetes cause a reconciliation.
    #[arg(long, env = "OTTLA_OPERATOR_RESYNC_SECONDS", value_name = "SECONDS")]
    #[arg(default_value_t = 0)]
    pub(crate) resync_seconds: u32,
    /// Removes the operator's finalizers in the watched namespaces, and exits. Run it after the
    /// operator has been uninstalled.
    #[arg(long)]
    pub(crate) remove_finalizers: bool,
    /// The log levels, such as `debug` or `info,kube=debug`.
    #[arg(long, env = "OTTLA_OPERATOR_LOG", value_name = "FILTER", default_value = "info")]
    log: String,
    /// The format of the log.
    #[arg(long, env = "OTTLA_OPERATOR_LOG_FORMAT", value_name = "FORMAT", default_value = "text")]
    #[arg(value_parser = ["text", "json"])]
    log_format: String,
}

impl Options {
    pub(crate) fn start_logging(&self) -> Result<(), ParseError> {
        // The library logs every failed request, which the operator reports with its context.
        let filter = EnvFilter::try_new(format!("kube_client=off,kube_runtime=off,{}", self.log))?;
        let builder = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false);
        let builder = builder.with_writer(std::io::stderr);
        if self.log_format == "json" {
            builder.json().init()
        } else {
            builder.init()
        }
        Ok(())
    }

    pub(crate) fn settings(&self, default_namespace: &str) -> Settings {
        let secrets = self.image_pull_secrets.iter().filter(|name| !name.is_empty());
        Settings {
            image: self.image.clone(),
            image_pull_policy: self.image_pull_policy.clone(),
            image_pull_secrets: secrets.cloned().collect(),
            cluster_domain: self.cluster_domain.clone(),
            namespace: self.namespace.as_deref().unwrap_or(default_namespace).to_owned(),
            ..Settings::default()
        }
    }
}
