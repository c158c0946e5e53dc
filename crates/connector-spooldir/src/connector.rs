//! The connectors, one for each format.

use std::collections::BTreeMap;

use ::connector::{
    Connector, Description, Error, Report, Setting, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use async_trait::async_trait;
use env::Env;

use crate::plan::{Format, Plan, TASK, TASKS};
use crate::task::Task;

const SAMPLES: usize = 3;

const fn description(
    class: &'static str,
    title: &'static str,
    summary: &'static str,
    example: &'static [(&'static str, &'static str)],
) -> Description {
    let version = env!("CARGO_PKG_VERSION");
    Description { class, aliases: &[], version, title, summary, example, tested_with: TESTED_WITH }
}

const TESTED_WITH: &str = "files in UTF-8, UTF-16 and windows-1252";

const CSV: Description = description(
    "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirCsvSourceConnector",
    "Tables as text (CSV)",
    "Writes the rows of CSV files in a folder to a topic, as spreadsheets and databases save them.",
    &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.csv"),
        ("csv.first.row.as.header", "true"),
    ],
);
const JSON: Description = description(
    "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirJsonSourceConnector",
    "Values of JSON files",
    "Writes the values of JSON files in a folder to a topic, one a line, one after the other or in an array.",
    &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.json"),
    ],
);
const JSON_TEXTS: Description = description(
    "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirSchemaLessJsonSourceConnector",
    "Values of JSON files, unread",
    "Writes the values of JSON files in a folder to a topic as the texts that they are.",
    JSON.example,
);
const LINES: Description = description(
    "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirLineDelimitedSourceConnector",
    "Lines of text files",
    "Writes the lines of text files in a folder to a topic.",
    &[
        ("topic", "lines"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.log"),
    ],
);
const XML: Description = description(
    "XmlFolderSource",
    "Elements of XML documents",
    "Writes elements of the XML documents in a folder to a topic.",
    &[
        ("topic", "orders"),
        ("input.path", "/data/in"),
        ("finished.path", "/data/done"),
        ("error.path", "/data/bad"),
        ("input.file.pattern", ".*\\.xml"),
        ("xml.record.element", "order"),
    ],
);

/// All sources for folders.
pub fn sources(env: &Env) -> Vec<Box<dyn Source>> {
    let formats = [Format::Csv, Format::Json, Format::JsonTexts, Format::Lines, Format::Xml];
    let source = |format| Box::new(Folder { env: env.clone(), format }) as Box<dyn Source>;
    formats.map(source).into()
}

struct Folder {
    env: Env,
    format: Format,
}

#[async_trait]
impl Connector for Folder {
    fn description(&self) -> &Description {
        match self.format {
            Format::Csv => &CSV,
            Format::Json => &JSON,
            Format::JsonTexts => &JSON_TEXTS,
            Format::Lines => &LINES,
            Format::Xml => &XML,
        }
    }

    fn settings(&self) -> &'static [Setting] {
        self.format.settings()
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Plan::read(self.format, settings).err().into_iter().collect()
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
        let plan = match Plan::read(self.format, settings) {
            Ok(plan) => plan,
            Err(error) => {
                report.bad("settings", error.to_string());
                return report;
            }
        };
        let folders = [Some(&plan.input), plan.finished.as_ref(), plan.errors.as_ref()];
        for folder in folders.into_iter().flatten() {
            match self.env.files().metadata(folder) {
                Ok(found) if found.is_dir => report.good("folder", folder.display().to_string()),
                Ok(_) => report.bad("folder", format!("{} is no folder", folder.display())),
                Err(error) => report.bad("folder", format!("{}: {error}", folder.display())),
            }
        }
        if !report.passed() {
            return report;
        }
        let mut task =
            Task::new(&self.env, Plan { batch: SAMPLES, ..plan }, &SourceOffsets::default());
        match task.sample() {
            Ok(None) => report.warning("files", "there are none yet that fit"),
            Ok(Some((name, records))) => {
                report.good("files", format!("{name} can be read"));
                report.samples = records.into_iter().map(|record| record.record).collect();
            }
            Err(error) => report.bad("files", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Source for Folder {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let plan = Plan::read(self.format, &settings)?;
        Ok(Box::new(Task::new(&self.env, plan, &offsets)))
    }
}
