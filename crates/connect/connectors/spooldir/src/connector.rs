//! The connectors, one for each format.

use std::collections::BTreeMap;
use std::time::Duration;

use ::connector::{
    Connector, Description, Effects, Error, Plugin, Report, SettingError, Settings, Source,
    SourceOffsets, SourceTask,
};
use async_trait::async_trait;
use env::Env;

use crate::config::{Config, Format, TASK, TASKS};
use crate::task::Task;

const SAMPLES: usize = 3;

const CSV: Description = Description {
    class: "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirCsvSourceConnector",
    title: "CSV files",
    summary: "Writes the rows of the CSV files in a spool directory to a topic.",
    example: &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.csv"),
        ("csv.first.row.as.header", "true"),
    ],
    settings: Format::Csv.settings(),
    tested_with: "files in UTF-8, UTF-16 and windows-1252",
    compat: crate::compat::COMPAT,
    effects: Effects { dropping: &[("halt.on.error", &["true"])], ..Effects::on(&[]) },
    ..Description::DEFAULT
};
const JSON: Description = Description {
    class: "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirJsonSourceConnector",
    title: "JSON files",
    summary: "Writes the values of the JSON files in a spool directory to a topic. Reads JSON Lines, \
              concatenated values and arrays.",
    example: &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.json"),
    ],
    settings: Format::Json.settings(),
    ..CSV
};
const JSON_TEXTS: Description = Description {
    class: "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirSchemaLessJsonSourceConnector",
    title: "JSON files (schemaless)",
    summary: "Writes the values of the JSON files in a spool directory to a topic, as \
              unparsed strings.",
    example: JSON.example,
    settings: Format::JsonTexts.settings(),
    ..CSV
};
const LINES: Description = Description {
    class: "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirLineDelimitedSourceConnector",
    title: "Line-delimited text files",
    summary: "Writes the lines of the text files in a spool directory to a topic.",
    example: &[
        ("topic", "lines"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.log"),
    ],
    settings: Format::Lines.settings(),
    ..CSV
};
const XML: Description = Description {
    class: "XmlFolderSource",
    title: "XML files",
    summary: "Writes elements of the XML files in a spool directory to a topic.",
    example: &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.xml"),
        ("xml.record.element", "order"),
    ],
    settings: Format::Xml.settings(),
    ..CSV
};

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let formats = [Format::Csv, Format::Json, Format::JsonTexts, Format::Lines, Format::Xml];
    formats.map(|format| Plugin::Source(Box::new(SpoolDir { env: env.clone(), format }))).into()
}

struct SpoolDir {
    env: Env,
    format: Format,
}

#[async_trait]
impl Connector for SpoolDir {
    fn description(&self) -> &Description {
        match self.format {
            Format::Csv => &CSV,
            Format::Json => &JSON,
            Format::JsonTexts => &JSON_TEXTS,
            Format::Lines => &LINES,
            Format::Xml => &XML,
        }
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(self.format, settings).err().into_iter().collect()
    }

    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        let task = |at: usize| {
            let mut values: BTreeMap<String, String> = settings.values().clone();
            values.insert(TASK.name.to_owned(), at.to_string());
            values.insert(TASKS.name.to_owned(), tasks_max.to_string());
            Settings::from(values)
        };
        Ok((0..tasks_max).map(task).collect())
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match Config::read(self.format, settings) {
            Ok(config) => config,
            Err(error) => return Report::invalid_settings(&error),
        };
        let folders = [Some(&config.input), config.finished.as_ref(), config.errors.as_ref()];
        for folder in folders.into_iter().flatten() {
            match self.env.files().metadata(folder) {
                Ok(found) if found.is_dir => report.good("folder", folder.display().to_string()),
                Ok(_) => report.bad("folder", format!("{} is not a directory", folder.display())),
                Err(error) => report.bad("folder", format!("{}: {error}", folder.display())),
            }
        }
        if !report.passed() {
            return report;
        }
        let config = Config { batch: SAMPLES, minimum_age: Some(Duration::ZERO), ..config };
        let mut task = Task::new(&self.env, config, &SourceOffsets::default());
        match task.sample() {
            Ok(None) => report.warning("files", "no file matches the pattern yet"),
            Ok(Some((name, records))) => {
                report.good("files", format!("{name} is readable"));
                report.samples = records.into_iter().map(|record| record.record).collect();
            }
            Err(error) => report.bad("files", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Source for SpoolDir {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let config = Config::read(self.format, &settings)?;
        Ok(Box::new(Task::new(&self.env, config, &offsets)))
    }
}
