//! `kafka-cluster`: shows the id and the nodes of a cluster, and unregisters nodes.

use client_core::{Admin, Error as ClientError};
use env::Env;
use sorting::SharedSort as _;
use wire::ErrorCode;

use crate::arguments::{
    Argument, Arguments, Presence, Subcommand, Takes, one_of, optional, required,
};
use crate::broker_api_versions::describe_node;
use crate::connect::admin_with;
use crate::error::Error;
use crate::options::{Given, Refusal};
use crate::properties::Properties;
use crate::table::padded;
use crate::terminal::Terminal;

const CONFIG: Argument = optional(
    &["--config"],
    Takes::Text,
    "(DEPRECATED) An admin client properties file. Use --command-config.",
);
const COMMAND_CONFIG: Argument =
    optional(&["--command-config", "-c"], Takes::Text, "An admin client properties file.");
const BOOTSTRAP_SERVER: Argument = one_of(
    Presence::RequiredOneOf(1),
    &["--bootstrap-server", "-b"],
    Takes::Text,
    "The brokers to connect to, as host:port pairs.",
);
const BOOTSTRAP_CONTROLLER: Argument = one_of(
    Presence::RequiredOneOf(1),
    &["--bootstrap-controller", "-C"],
    Takes::Text,
    "The controllers to connect to, as host:port pairs.",
);

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "kafka-cluster",
    about: "The Kafka cluster tool.",
    arguments: &[],
    commands: &[
        Subcommand {
            name: "cluster-id",
            about: "Show the cluster ID.",
            arguments: &[CONFIG, COMMAND_CONFIG, BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER],
        },
        Subcommand {
            name: "unregister",
            about: "Unregister a broker.",
            arguments: &[
                CONFIG,
                COMMAND_CONFIG,
                required(&["--id", "-i"], Takes::Integer, "The ID of the broker to unregister."),
                BOOTSTRAP_SERVER,
                BOOTSTRAP_CONTROLLER,
            ],
        },
        Subcommand {
            name: "unregister-controller",
            about: "Unregister a controller.",
            arguments: &[
                CONFIG,
                COMMAND_CONFIG,
                required(
                    &["--id", "-i"],
                    Takes::Integer,
                    "The ID of the controller to unregister.",
                ),
                BOOTSTRAP_SERVER,
                BOOTSTRAP_CONTROLLER,
            ],
        },
        Subcommand {
            name: "list-endpoints",
            about: "List the nodes and their endpoints.",
            arguments: &[
                CONFIG,
                COMMAND_CONFIG,
                optional(&["--include-fenced-brokers"], Takes::Nothing, "Include fenced brokers."),
                BOOTSTRAP_SERVER,
                BOOTSTRAP_CONTROLLER,
            ],
        },
        Subcommand {
            name: "api-versions",
            about: "Show the API versions of the brokers or controllers.",
            arguments: &[CONFIG, COMMAND_CONFIG, BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER],
        },
    ],
    empty_asks_for_help: false,
    example: "kafka-cluster cluster-id --bootstrap-server localhost:9092",
    help_fails: true,
    refusal: Refusal::WithHelp,
};

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    if given.has("config") {
        if given.has("command-config") {
            let problem = "--config and --command-config cannot be specified together.";
            return Err(Error::Refused(problem.to_owned()));
        }
        terminal.print(
            "Option --config has been deprecated and will be removed in a future version. Use \
             --command-config instead.",
        )?;
    }
    let path = given.one("config")?.or(given.one("command-config")?);
    let properties = Properties::of(env.files(), path, &[])?;
    let admin = admin_with(env, given, terminal, &properties).await?;
    match given.command {
        Some("cluster-id") => {
            let cluster_id = admin.describe_cluster(false).await?.cluster_id;
            terminal.print(format!("Cluster ID: {cluster_id}"))?;
        }
        Some("unregister") => {
            let id = given.parsed::<i32>("id")?.unwrap_or_default();
            match admin.unregister_broker(id).await {
                Ok(()) => terminal.print(format!("Broker {id} is no longer registered."))?,
                Err(ClientError::Unsupported(_)) => terminal
                    .print("The target cluster does not support the broker unregistration API.")?,
                Err(error) => return Err(error.into()),
            }
        }
        Some("unregister-controller") => {
            let id = given.parsed::<i32>("id")?.unwrap_or_default();
            match admin.unregister_controller(id).await {
                Ok(()) => terminal.print(format!("Controller {id} is no longer registered."))?,
                Err(error) if is_unsupported(&error) => terminal.print(
                    "The target cluster does not support the controller unregistration API.",
                )?,
                Err(error) => return Err(error.into()),
            }
        }
        Some("api-versions") => {
            let mut nodes = admin.describe_cluster(false).await?.brokers;
            nodes.shared_sort_by_key(|node| node.broker_id);
            for node in nodes {
                let address = (&*node.host, node.port);
                let shown = describe_node(&admin, node.broker_id, address, node.rack.as_deref());
                terminal.print(shown.await)?;
            }
        }
        _ => endpoints(&admin, given, terminal).await?,
    }
    Ok(())
}

/// Tells whether Java's client would throw an `UnsupportedVersionException`.
pub(crate) fn is_unsupported(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Unsupported(_)
            | ClientError::Refused { code: ErrorCode::UnsupportedVersion, .. }
    )
}

async fn endpoints(admin: &Admin, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    const ID: usize = 10;
    const PORT: usize = 10;
    const STATE: usize = 10;
    const TYPE: usize = 15;
    /// The width of the rack column if no node has a rack.
    const RACK: usize = 10;
    let include_fenced = given.has("include-fenced-brokers");
    let controllers = admin.cluster().config().controllers;
    if controllers && include_fenced {
        return Err(Error::Refused(
            "The option --include-fenced-brokers is only supported with --bootstrap-server option"
                .to_owned(),
        ));
    }
    let nodes = admin.describe_cluster(include_fenced).await?.brokers;
    let host = nodes.iter().map(|node| node.host.len()).max().unwrap_or(100);
    let rack = nodes.iter().filter_map(|node| Some(node.rack.as_ref()?.len())).max();
    let rack = rack.unwrap_or(RACK);
    let kind = if controllers { "controller" } else { "broker" };
    let line = |id: &str, at: (&str, &str), rack_name: &str, state: &str, kind: &str| {
        let mut cells = vec![(id, ID), (at.0, host), (at.1, PORT), (rack_name, rack)];
        if !controllers {
            cells.push((state, STATE));
        }
        cells.push((kind, TYPE));
        padded(cells)
    };
    terminal.print(line("ID", ("HOST", "PORT"), "RACK", "STATE", "ENDPOINT_TYPE"))?;
    for node in &nodes {
        let state = if node.is_fenced { "fenced" } else { "unfenced" };
        let (id, port) = (node.broker_id.to_string(), node.port.to_string());
        let rack = node.rack.as_deref().unwrap_or("null");
        terminal.print(line(&id, (&node.host, &port), rack, state, kind))?;
    }
    Ok(())
}
