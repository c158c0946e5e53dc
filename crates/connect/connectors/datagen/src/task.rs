//! A task. Its offsets and headers are those of Confluent's connector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Data, Error, Header, JsonObject, Kind, Record, Schema, Setting, SettingError, Settings,
    SourceOffsets, SourceRecord, SourceTask, Value,
};
use env::{Env, Instant, Random};

use crate::generator::Generator;
use crate::{INTERVAL, ITERATIONS, KEY_FIELD, QUICKSTART, SCHEMA, SCHEMA_FILE, SEED, TOPIC, rules};

pub(crate) const TASK_ID: &str = "task.id";
const GENERATION: &str = "task.generation";
const ITERATION: &str = "current.iteration";
/// About the size of one poll's records, if there are no pauses.
const POLL_SIZE: u64 = 50_000;

pub(crate) struct Task {
    env: Env,
    topic: Arc<str>,
    schema: Arc<Schema>,
    generator: Generator,
    key_field: Option<String>,
    interval_ms: u64,
    iterations: i64,
    id: i64,
    partition: Arc<JsonObject>,
    header_schema: Arc<Schema>,
    /// Counts the starts of this task.
    generation: i64,
    /// The number of the next record, and the seed from which it follows.
    iteration: i64,
    seed: u64,
    /// When the next record is due. It outlives a poll that is cancelled.
    due: Option<Instant>,
}

/// The built-in schemas by name. They have the fields of Confluent's, and values of their own.
pub(crate) fn quickstarts() -> BTreeMap<String, serde_json::Value> {
    serde_json::from_str(include_str!("quickstarts.json")).unwrap_or_default()
}

fn given<'a>(settings: &'a Settings, setting: &Setting) -> Option<&'a str> {
    settings.given(setting.name).map(str::trim).filter(|text| !text.is_empty())
}

/// Returns the setting that gives the schema, the schema, and its usual key field.
fn schema_text(
    env: &Env,
    settings: &Settings,
) -> Result<(&'static str, String, Option<String>), SettingError> {
    match [QUICKSTART, SCHEMA, SCHEMA_FILE].map(|setting| given(settings, &setting)) {
        [Some(name), None, None] => {
            let all = quickstarts();
            let Some(schema) = all.get(&name.to_lowercase()) else {
                let names = Vec::from_iter(all.into_keys()).join(", ");
                let reason = format!(
                    "is {name:?}; use one of {names}, or give its schema in schema.filename"
                );
                return Err(SettingError::new(QUICKSTART.name, reason));
            };
            Ok((QUICKSTART.name, schema.to_string(), schema["key"].as_str().map(str::to_owned)))
        }
        [None, Some(text), None] => Ok((SCHEMA.name, text.to_owned(), None)),
        [None, None, Some(path)] => {
            let unreadable =
                |error: String| SettingError::new(SCHEMA_FILE.name, format!("{path}: {error}"));
            let bytes = env.files().read(path).map_err(|it| unreadable(it.to_string()))?;
            let text = String::from_utf8(bytes).map_err(|it| unreadable(it.to_string()))?;
            Ok((SCHEMA_FILE.name, text.trim_start_matches('\u{feff}').to_owned(), None))
        }
        _ => Err(SettingError::new(
            QUICKSTART.name,
            "set exactly one of quickstart, schema.string and schema.filename",
        )),
    }
}

impl Task {
    pub(crate) fn new(
        env: &Env,
        settings: &Settings,
        offsets: &SourceOffsets,
    ) -> Result<Self, SettingError> {
        let (setting, text, usual_key) = schema_text(env, settings)?;
        let (schema, generator) =
            rules::read(&text).map_err(|it| SettingError::new(setting, it))?;
        let key_field = given(settings, &KEY_FIELD).map(str::to_owned).or(usual_key);
        if let Some(name) = key_field.as_ref().filter(|name| schema.field(name).is_none()) {
            return Err(SettingError::new(
                KEY_FIELD.name,
                format!("the schema has no field {name}"),
            ));
        }
        let id: i64 = settings.given(TASK_ID).and_then(|it| it.parse().ok()).unwrap_or(0);
        let partition = JsonObject::from_iter([(TASK_ID.to_owned(), id.into())]);
        let stored = |name: &str| offsets.get(&partition)?.get(name)?.as_i64();
        let first_seed = given(settings, &SEED).map(|_| settings.integer(&SEED)).transpose()?;
        let seed = stored(SEED.name).or_else(|| Some(first_seed? ^ (id << 32)));
        Ok(Task {
            env: env.clone(),
            topic: settings.required(&TOPIC)?.trim().into(),
            schema,
            generator,
            key_field,
            interval_ms: settings.integer(&INTERVAL)?.clamp(0, i32::MAX.into()).unsigned_abs(),
            iterations: Some(settings.integer(&ITERATIONS)?)
                .filter(|it| *it > 0)
                .unwrap_or(i64::MAX),
            id,
            header_schema: Schema::new(Kind::Int64).into(),
            generation: stored(GENERATION).unwrap_or(0),
            iteration: stored(ITERATION).unwrap_or(0).max(0),
            seed: seed.map_or_else(|| env.random().u64(), i64::cast_unsigned),
            partition: partition.into(),
            due: None,
        })
    }

    pub(crate) fn generate(&mut self) -> SourceRecord {
        let random = Random::seeded(self.seed);
        let value =
            Data::new(Arc::clone(&self.schema), self.generator.value(&random, self.iteration));
        let key = self.key_field.as_ref().and_then(|name| value.field(name));
        let key = key.map_or(Data::NULL, |(value, schema)| Data {
            schema: schema.cloned(),
            value: value.clone(),
        });
        let headers =
            [(GENERATION, self.generation), (TASK_ID, self.id), (ITERATION, self.iteration)];
        let headers = headers.map(|(name, number)| Header {
            name: name.into(),
            data: Data::new(Arc::clone(&self.header_schema), Value::Int64(number)),
        });
        (self.iteration, self.seed) = (self.iteration + 1, random.u64());
        let next = [
            (GENERATION, self.generation.saturating_add(1)),
            (ITERATION, self.iteration),
            (SEED.name, self.seed.cast_signed()),
        ];
        let (topic, headers) = (Arc::clone(&self.topic), headers.into());
        SourceRecord {
            record: Record { topic, partition: None, key, value, headers, timestamp: None },
            source_partition: Arc::clone(&self.partition),
            source_offset: Arc::new(
                next.into_iter().map(|(name, it)| (name.to_owned(), it.into())).collect(),
            ),
            happened_at: None,
            rows: Vec::new(),
        }
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        if self.iteration >= self.iterations {
            return std::future::pending().await;
        }
        if self.interval_ms <= 1 {
            let count = (POLL_SIZE / self.generator.size())
                .clamp(1, self.iterations.abs_diff(self.iteration));
            return Ok((0..count).map(|_| self.generate()).collect());
        }
        let pause = Duration::from_millis(self.env.random().below(self.interval_ms));
        let due = *self.due.get_or_insert_with(|| self.env.now() + pause);
        self.env.sleep_until(due).await;
        self.due = None;
        Ok(vec![self.generate()])
    }

    fn wants_commit(&self) -> bool {
        self.iteration >= self.iterations
    }
}
