//! Confluent's Datagen connector: sample records from an Avro schema with `arg.properties`.

mod generator;
mod rules;
mod task;
#[cfg(test)]
mod tests;
mod text;

use async_trait::async_trait;
use connector::{
    Compat, Connector, Description, Error, Importance, Plugin, Report, Setting, SettingError,
    Settings, Source, SourceOffsets, SourceTask,
};
use env::Env;

use crate::task::{TASK_ID, Task};

pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![Plugin::Source(Box::new(Datagen(env.clone())))]
}

const TOPIC: Setting =
    Setting::string("kafka.topic", "Topic to write to.").not_empty().importance(Importance::High);
const QUICKSTART: Setting =
    Setting::string("quickstart", "Built-in schema, such as users, pageviews or orders.")
        .or_nothing()
        .importance(Importance::High);
const SCHEMA: Setting =
    Setting::string("schema.string", "Avro schema of the records, with `arg.properties`.")
        .or_nothing();
const SCHEMA_FILE: Setting =
    Setting::string("schema.filename", "File with such a schema.").or_nothing();
const KEY_FIELD: Setting = Setting::string(
    "schema.keyfield",
    "Field that is the record key. Each quickstart has a default.",
)
.or_nothing();
const INTERVAL: Setting =
    Setting::long("max.interval", "Longest pause before a record, in milliseconds.").default("500");
const ITERATIONS: Setting =
    Setting::int("iterations", "Number of records per task; less than 1 is unlimited.")
        .default("-1");
const SEED: Setting =
    Setting::long("random.seed", "Seed that makes the records reproducible.").or_nothing();

struct Datagen(Env);

const DESCRIPTION: Description = Description {
    class: "io.confluent.kafka.connect.datagen.DatagenConnector",
    title: "Datagen source",
    summary: "Generates sample records for tutorials and tests.",
    example: &[("kafka.topic", "users"), ("quickstart", "users")],
    settings: &[TOPIC, QUICKSTART, SCHEMA, SCHEMA_FILE, KEY_FIELD, INTERVAL, ITERATIONS, SEED],
    compat: &[Compat::family(TASK_ID), Compat::harmless("generate.timeout")],
    ..Description::DEFAULT
};

#[async_trait]
impl Connector for Datagen {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Vec::from_iter(Task::new(&self.0, settings, &SourceOffsets::default()).err())
    }

    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        let task = |id: usize| {
            settings
                .values()
                .clone()
                .into_iter()
                .chain([(TASK_ID.to_owned(), id.to_string())])
                .collect()
        };
        Ok((0..tasks_max).map(task).collect())
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        match Task::new(&self.0, settings, &SourceOffsets::default()) {
            Ok(mut task) => {
                report.good("settings", "the config is valid");
                report.samples = (0..3).map(|_| task.generate().record).collect();
            }
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }

    async fn recommend(&self, setting: &str, _: &Settings) -> Result<Vec<String>, Error> {
        Ok(if setting == QUICKSTART.name {
            task::quickstarts().into_keys().collect()
        } else {
            Vec::new()
        })
    }
}

#[async_trait]
impl Source for Datagen {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(Task::new(&self.0, &settings, &offsets)?))
    }
}
