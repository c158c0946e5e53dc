//! An API server and a driver in memory, for transcripts.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::{Value, json};

use super::{parse, pki};
use crate::json::{self, items, text};
use crate::kinds::{self, Cached};
use crate::{Answers, Dependency, Effect, Failure, Key, Object, Settings, Store, Write, timestamp};

/// 2027-01-01T00:00:00Z.
const START_MS: i64 = 1_798_761_600_000;

pub(crate) struct World {
    /// Everything in the API server; the store has what the watches select.
    pub(crate) objects: BTreeMap<Key, Object>,
    store: Store,
    /// What the operator has patched into each object.
    patched: BTreeMap<Key, Value>,
    settings: Settings,
    replies: Vec<(String, Value, Result<Value, Failure>)>,
    pub(crate) now_ms: i64,
    serial: u64,
    /// Kills the operator after this many more writes.
    pub(crate) writes_left: Option<usize>,
}

fn word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim())
}

fn key_of(text: &str) -> (Key, &str) {
    let (kind, rest) = word(text);
    let (name, rest) = word(rest);
    let found = kinds::all().into_iter().find(|known| known.name == kind);
    let kind = found.unwrap_or_else(|| panic!("unknown kind {kind}"));
    let default = if kind.is_namespaced { "ns" } else { "" };
    let (namespace, name) = name.split_once('/').unwrap_or((default, name));
    (Key::new(kind, namespace, name), rest)
}

fn short(key: &Key) -> String {
    key.to_string().replace(" ns/", " ")
}

impl World {
    pub(crate) fn new() -> Self {
        let settings = Settings {
            image: "ottla:1".to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            namespace: "operator".to_owned(),
            ..Settings::default()
        };
        let (objects, store, replies) = (BTreeMap::new(), Store::default(), Vec::new());
        Self {
            objects,
            patched: BTreeMap::new(),
            store,
            settings,
            replies,
            now_ms: START_MS,
            serial: 0,
            writes_left: None,
        }
    }

    /// Runs a command of a transcript, and returns its output.
    pub(crate) fn command(&mut self, command: &str) -> String {
        let (verb, rest) = word(command);
        match verb {
            "put" => {
                let (key, json) = key_of(rest);
                self.put(&key, parse(json));
            }
            "patch" => {
                let (key, json) = key_of(rest);
                self.patch(&key, &parse(json));
            }
            "delete" => self.delete(&key_of(rest).0),
            "cluster" => self.cluster(rest),
            "reply" | "fail" => {
                let (name, rest) = word(rest);
                let (pattern, reply) = rest.split_once("=>").unwrap_or(("{}", rest));
                let reply = match (verb, parse(reply)) {
                    ("fail", message) => Err(Failure::new("KafkaError", text(&message))),
                    (_, reply) => Ok(reply),
                };
                self.replies.push((name.to_owned(), parse(pattern), reply));
            }
            "advance" => self.now_ms += rest.parse::<i64>().unwrap() * 1_000,
            "openshift" => self.settings.is_openshift = true,
            "strimzi" => self.settings.is_strimzi_installed = true,
            "ready" => {
                let pods = self.store.select(&Dependency::Kind(kinds::POD));
                let ready =
                    json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
                for key in pods.into_iter().map(Object::key).collect::<Vec<_>>() {
                    self.patch(&key, &ready);
                }
            }
            "reconcile" => return self.reconcile(&key_of(rest).0),
            "quietly" => {
                let output = self.reconcile(&key_of(rest).0);
                let lines = output.split_inclusive('\n');
                return lines.filter(|line| line.starts_with("condition")).collect();
            }
            "show" => return self.show(rest),
            _ => panic!("unknown command {verb}"),
        }
        String::new()
    }

    fn set(&mut self, key: &Key, object: Option<Object>) {
        let is_cached = |object: &Object| match key.kind.cached {
            Cached::All => true,
            Cached::Managed | Cached::ManagedAndChanges => object.is_managed(),
            Cached::Never => false,
        };
        self.store.set(key, object.clone().filter(is_cached));
        match object {
            Some(object) => self.objects.insert(key.clone(), object),
            None => self.objects.remove(key),
        };
    }

    fn put(&mut self, key: &Key, mut json: Value) {
        self.serial += 1;
        let old = self.objects.get(key);
        if let Some(Value::Object(strings)) = json.as_object_mut().unwrap().remove("stringData") {
            let data = strings.iter().map(|(name, value)| (&**name, text(value).as_bytes()));
            json::merge(&mut json["data"], &json::secret_data(data));
        }
        if let Some(old) = old.filter(|old| json["status"].is_null() && !old.status().is_null()) {
            json["status"] = old.status().clone();
        }
        let is_changed = old.is_none_or(|old| *old.spec() != json["spec"]);
        let metadata = json!({
            "name": key.name,
            "namespace": key.namespace,
            "uid": old.map_or_else(|| format!("uid-{}", self.serial), |old| old.uid().to_owned()),
            "creationTimestamp":
                old.map_or_else(|| timestamp(self.now_ms), |old| old.created().to_owned()),
            "generation": old.map_or(0, Object::generation) + i64::from(is_changed),
            "resourceVersion": self.serial.to_string(),
        });
        json::merge(&mut json["metadata"], &metadata);
        let object = Object::new(key.kind, json);
        let is_gone = object.is_deleting() && items(&object.metadata()["finalizers"]).is_empty();
        self.set(key, (!is_gone).then_some(object));
    }

    fn patch(&mut self, key: &Key, patch: &Value) {
        let mut json = self.objects.get(key).unwrap_or_else(|| panic!("no {key}")).json.clone();
        json::merge(&mut json, patch);
        self.put(key, json);
    }

    fn delete(&mut self, key: &Key) {
        self.patch(key, &json!({"metadata": {"deletionTimestamp": timestamp(self.now_ms)}}));
    }

    fn cluster(&mut self, rest: &str) {
        let (name, patch) = word(rest);
        let (key, _) = key_of(&format!("Kafka {name}"));
        let host = format!("{}-kafka-bootstrap.{}.svc", key.name, key.namespace);
        let mut kafka = json!({
            "spec": {"kafka": {"authorization": {"type": "simple"}, "listeners": [
                {"name": "plain", "port": 9092, "type": "internal", "tls": false,
                 "authentication": {"type": "scram-sha-512"}},
                {"name": "tls", "port": 9093, "type": "internal", "tls": true,
                 "authentication": {"type": "tls"}},
            ]}},
            "status": {"clusterId": "id", "conditions": [{"type": "Ready", "status": "True"}],
              "listeners": [
                {"name": "plain", "bootstrapServers": format!("{host}:9092")},
                {"name": "tls", "bootstrapServers": format!("{host}:9093"), "certificates": ["CA"]},
            ]},
        });
        if !patch.is_empty() {
            json::merge(&mut kafka, &parse(patch));
        }
        self.put(&key, kafka);
        for ca in ["cluster-ca", "clients-ca"] {
            let subject = json!({"common_name": ca, "hosts": []});
            let certificate = pki::certificate(&subject, ca, ca, i64::MAX);
            for (suffix, data) in
                [("", json!({"ca.key": ca})), ("-cert", json!({"ca.crt": certificate}))]
            {
                let name = format!("{}-{ca}{suffix}", key.name);
                self.put(
                    &Key::new(kinds::SECRET, &key.namespace, &name),
                    json!({"stringData": data}),
                );
            }
        }
    }

    fn show(&self, rest: &str) -> String {
        let (key, pointer) = key_of(rest);
        let Some(object) = self.objects.get(&key) else { return "(none)\n".to_owned() };
        let mut json = object.json.clone();
        if key.kind == kinds::SECRET {
            for (name, value) in json["data"].as_object_mut().into_iter().flatten() {
                *value = object.secret_text(name).into();
            }
        }
        match json.pointer(pointer) {
            None => "(none)\n".to_owned(),
            Some(Value::String(text)) => text.lines().map(|line| format!("| {line}\n")).collect(),
            Some(Value::Object(fields)) => {
                fields.iter().map(|(name, value)| format!("{name}: {value}\n")).collect()
            }
            Some(Value::Array(items)) => items.iter().map(|item| format!("- {item}\n")).collect(),
            Some(other) => format!("{other}\n"),
        }
    }

    fn reconcile(&mut self, key: &Key) -> String {
        let (mut answers, mut output, mut events) = (Answers::default(), String::new(), Vec::new());
        for _ in 0..1_000 {
            let round = crate::run(&self.store, &self.settings, key, &answers, self.now_ms);
            for event in round.events {
                if !events.contains(&event) {
                    let _ = writeln!(output, "event {}: {}", event.reason, event.message);
                    events.push(event);
                }
            }
            if round.effects.is_empty() {
                self.finish(key, round.done, &mut output);
                return output;
            }
            for effect in round.effects {
                if let (Effect::Write(..), Some(left)) = (&effect, &mut self.writes_left) {
                    let Some(fewer) = left.checked_sub(1) else { return output };
                    *left = fewer;
                }
                let answer = self.perform(&effect, &mut output);
                answers.insert(effect, answer);
            }
        }
        panic!("the pass of {key} does not end:\n{output}");
    }

    fn finish(&mut self, key: &Key, done: crate::Done, output: &mut String) {
        if let Some(patch) = done.status {
            for (name, value) in patch["status"].as_object().into_iter().flatten() {
                if name != "conditions" && name != "observedGeneration" {
                    let _ = writeln!(output, "status {name}: {value}");
                }
            }
            let conditions = items(&patch["status"]["conditions"]).iter();
            for condition in conditions.filter(|condition| condition["status"] == "True") {
                let parts = ["type", "reason", "message"].map(|part| condition[part].as_str());
                let parts: Vec<&str> = parts.into_iter().flatten().collect();
                let _ = writeln!(output, "condition {}", parts.join(": "));
            }
            self.patch(key, &patch);
        }
        match (done.failure, done.wake_ms.map(|wake_ms| (wake_ms - self.now_ms) / 1_000)) {
            (Some(_), _) => output.push_str("retry\n"),
            (None, Some(seconds @ ..86_400)) => output.push_str(&format!("wake in {seconds} s\n")),
            (None, Some(seconds)) => output.push_str(&format!("wake in {} d\n", seconds / 86_400)),
            (None, None) => {}
        }
    }

    fn scripted(&self, name: &str, call: &Value) -> Option<Result<Value, Failure>> {
        let mut replies = self.replies.iter().rev();
        let found = replies.find(|(of, pattern, _)| of == name && json::contains(call, pattern));
        found.map(|(_, _, reply)| reply.clone())
    }

    fn perform(&mut self, effect: &Effect, output: &mut String) -> Result<Value, Failure> {
        match effect {
            Effect::Fetch(key) => Ok(self.objects.get(key).map(|it| it.json.clone()).into()),
            Effect::DryRun(_, object) => self
                .scripted("dry-run", object)
                .unwrap_or(Ok(Value::Null))
                .map_err(|it| Failure::new("InvalidResource", it.message)),
            Effect::Call(name, call) => {
                self.serial += 1;
                if let Some(answer) = pki::answer(name, call, self.now_ms, self.serial) {
                    return answer;
                }
                let mut shown = call.clone();
                json::prune(&mut shown);
                shown.as_object_mut().map(|fields| fields.remove("cluster"));
                let _ = writeln!(output, "call {name} {shown}");
                self.scripted(name, call).unwrap_or_else(|| Err(Failure::new("NoReply", name)))
            }
            Effect::Write(key, write) => {
                self.scripted("write", &json!({"name": key.name})).transpose()?;
                let line = self.write(key, write);
                let _ = writeln!(output, "{line}");
                Ok(Value::Null)
            }
        }
    }

    fn write(&mut self, key: &Key, write: &Write) -> String {
        match write {
            Write::Apply(json) => {
                let verb = if self.objects.contains_key(key) { "update" } else { "create" };
                let mut json = json.clone();
                // As in server-side apply, what was patched in stays.
                if let Some(old) = self.objects.get(key) {
                    let mut annotations = old.metadata()["annotations"].clone();
                    json::merge(&mut annotations, &json["metadata"]["annotations"]);
                    json["metadata"]["annotations"] = annotations;
                    let patched = self.patched.get(key).and_then(|patch| patch["data"].as_object());
                    for (name, value) in patched.into_iter().flatten() {
                        if json["data"][name].is_null() {
                            json["data"][name] = value.clone();
                        }
                    }
                }
                self.put(key, json);
                format!("{verb} {}", short(key))
            }
            Write::Patch(patch) | Write::PatchStatus(patch) => {
                self.patch(key, patch);
                json::merge(self.patched.entry(key.clone()).or_default(), patch);
                let mut shown = patch.clone();
                json::merge(
                    &mut shown,
                    &json!({"metadata": {"uid": null, "resourceVersion": null}}),
                );
                shown.as_object_mut().unwrap().retain(|_, value| *value != json!({}));
                format!("patch {} {shown}", short(key))
            }
            Write::Delete(_) => {
                self.delete(key);
                format!("delete {}", short(key))
            }
        }
    }
}
