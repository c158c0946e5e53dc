//! The annotations that restart a connector, or list or change its offsets. Each is removed once it
//! has been carried out; until then a warning says why not.

use std::time::Duration;

use serde_json::{Value, json};

use super::files;
use super::lifecycle::Connector;
use super::rest::Api;
use crate::kinds::CONFIG_MAP;
use crate::{Object, Step, Stop};

const OFFSETS: &str = "strimzi.io/connector-offsets";
/// Names the connector of a KafkaMirrorMaker2 that [`OFFSETS`] is about.
const MIRROR_CONNECTOR: &str = "strimzi.io/mirrormaker-connector";
/// The annotations that name a connector of a KafkaMirrorMaker2, before any colon.
pub(super) const OF_MIRROR: [&str; 3] =
    ["strimzi.io/restart-connector", "strimzi.io/restart-connector-task", MIRROR_CONNECTOR];
const POLL: Duration = Duration::from_secs(3);

/// The name of an annotation, and its argument.
type Command<'a> = Option<(&'static str, &'a str)>;

pub(super) struct Commands<'a> {
    restart: Command<'a>,
    restart_task: Command<'a>,
    offsets: Command<'a>,
    /// In the ConfigMap.
    offsets_key: String,
}

impl<'a> Commands<'a> {
    pub(super) fn of_connector(resource: &'a Object) -> Self {
        let command = |name| resource.annotation(name).map(|argument| (name, argument));
        Self {
            restart: command("strimzi.io/restart").filter(|(_, argument)| *argument != "false"),
            restart_task: command("strimzi.io/restart-task"),
            offsets: command(OFFSETS),
            offsets_key: "offsets.json".to_owned(),
        }
    }

    pub(super) fn of_mirror(resource: &'a Object, connector: &str) -> Self {
        let [restart, restart_task, chosen] = OF_MIRROR.map(|name| {
            let value = resource.annotation(name)?;
            let (target, argument) = value.split_once(':').unwrap_or((value, "true"));
            (target == connector).then_some((name, argument))
        });
        let offsets =
            chosen.and_then(|_| resource.annotation(OFFSETS)).map(|argument| (OFFSETS, argument));
        let offsets_key = format!("{}.json", connector.replace("->", "--"));
        Self { restart, restart_task, offsets, offsets_key }
    }

    pub(super) fn run(&self, api: &Api<'_>, connector: &Connector, status: &Value) -> Step {
        let post = |path: String| api.send("POST", &path, Value::Null).map(drop);
        carry_out(api, self.restart, |argument| {
            let options = argument.split(',').map(str::trim).filter(|option| *option != "true");
            let option = |option| match option {
                "includeTasks" | "onlyFailed" => Ok(format!("{option}=true")),
                _ => Err(Stop::invalid("expected true, or includeTasks and onlyFailed")),
            };
            let query = options.map(option).collect::<Step<Vec<_>>>()?.join("&");
            post(format!("{}/restart?{query}", connector.path()))
        })?;
        carry_out(api, self.restart_task, |argument| {
            let id: u32 = argument.parse().map_err(|_| Stop::invalid("expected a task ID"))?;
            post(format!("{}/tasks/{id}/restart", connector.path()))
        })?;
        carry_out(api, self.offsets, |argument| self.offsets(api, connector, status, argument))
    }

    fn offsets(&self, api: &Api<'_>, connector: &Connector, status: &Value, verb: &str) -> Step {
        let (pass, path) = (api.pass, format!("{}/offsets", connector.path()));
        let is_stopped = connector.state == "STOPPED" && status["connector"]["state"] == "STOPPED";
        match (verb, &connector.offsets_target, &connector.offsets_source) {
            ("list", Some(name), _) => {
                let offsets = format!("{:#}", api.send("GET", &path, Value::Null)?);
                let data = json!({&self.offsets_key: offsets});
                match pass.fetch(CONFIG_MAP, pass.namespace(), name)? {
                    Some(existing) => pass.patch(existing, json!({"data": data})),
                    None => {
                        pass.apply(CONFIG_MAP, json!({"metadata": {"name": name}, "data": data}))
                    }
                }
            }
            ("list", None, _) => Err(Stop::invalid("listOffsets.toConfigMap.name is not set")),
            ("alter" | "reset", ..) if !is_stopped => {
                Err(Stop::invalid("the connector's state must be stopped"))
            }
            ("alter", _, Some(name)) => {
                let text =
                    files::entries(files::fetch(pass, CONFIG_MAP, name)?, &self.offsets_key)?;
                let offsets = serde_json::from_str(&text).map_err(|error| {
                    Stop::invalid(format!("{} in ConfigMap {name}: {error}", self.offsets_key))
                })?;
                api.send("PATCH", &path, offsets).map(drop)
            }
            ("alter", _, None) => Err(Stop::invalid("alterOffsets.fromConfigMap.name is not set")),
            ("reset", ..) => api.send("DELETE", &path, Value::Null).map(drop),
            _ => Err(Stop::invalid("expected list, alter or reset")),
        }
    }
}

fn carry_out(api: &Api<'_>, command: Command<'_>, action: impl FnOnce(&str) -> Step) -> Step {
    let (pass, Some((name, argument))) = (api.pass, command) else { return Ok(()) };
    let failure = match action(argument) {
        Ok(()) => {
            pass.event("AnnotationApplied", format!("carried out {name}={argument}"));
            let mut done = json!({name: null});
            if name == OFFSETS {
                done[MIRROR_CONNECTOR] = Value::Null;
            }
            return pass.patch(pass.object, json!({"metadata": {"annotations": done}}));
        }
        Err(Stop::Pending) => return Err(Stop::Pending),
        Err(Stop::NotReady(failure)) => failure,
        Err(Stop::Failed(failure)) => {
            pass.wake_after(POLL);
            failure
        }
    };
    pass.warn("AnnotationFailed", format!("{name}={argument}: {}", failure.message));
    Ok(())
}
