//! Connectors that are programs in any language: they read and write lines of JSON on their standard
//! streams. Only files in folders that the operator of a worker names are such programs.
//!
//! A program is told what to do in a line. After `describe` it says in one line what it is and which
//! settings it has, and ends. After `start` a source writes a line for each record; a sink gets lines
//! with `write` and answers each.

mod description;
mod process;
mod sink;
mod source;
mod supervised;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use connector::Plugin;
use env::Env;

use description::Program;

/// The setting of a worker with the folders of programs, separated by commas.
pub const PATH: &str = "programs.path";

/// Programs to begin with: the end of a file's name, and what is in it.
pub const EXAMPLES: [(&str, &str); 2] = [
    (".py", include_str!("../examples/source.py")),
    (".mjs", include_str!("../examples/sink.mjs")),
];

/// The programs of a worker, which have described themselves.
#[derive(Clone, Default)]
pub struct Programs(Vec<Arc<Program>>);

impl Programs {
    /// Asks all programs of these folders what they are. One that does not say it is left out, and
    /// the log tells why.
    pub async fn find(env: &Env, folders: Option<&str>) -> Self {
        let folders = folders.unwrap_or_default().split(',').map(str::trim);
        let mut asked = Vec::new();
        for folder in folders.filter(|folder| !folder.is_empty()).map(Path::new) {
            let files = env.files().read_dir(folder).unwrap_or_else(|error| {
                tracing::error!("{PATH}: {}: {error}", folder.display());
                Vec::new()
            });
            for file in files.iter().filter(|file| !file.is_dir && !file.name.starts_with('.')) {
                let (env, path) = (env.clone(), folder.join(&file.name));
                let describing = async move { (Program::describe(&env, &path).await, path) };
                asked.push(describing);
            }
        }
        // They all start at once, since some languages take their time.
        let asked: Vec<_> =
            asked.into_iter().map(|asked| env.spawn("describe a program", asked)).collect();
        let mut programs: Vec<Arc<Program>> = Vec::new();
        for response in asked {
            let Ok((described, path)) = response.await else { continue };
            match described {
                Ok(program) if programs.iter().any(|other| other.class() == program.class()) => {
                    tracing::error!(
                        "ignoring {}: another external connector has the same name",
                        path.display()
                    );
                }
                Ok(program) => programs.push(program.into()),
                Err(error) => tracing::error!(
                    "ignoring {}, which is not a valid external connector: {error}",
                    path.display()
                ),
            }
        }
        Programs(programs)
    }

    /// Finds the programs in the directories that the worker's [`PATH`] setting lists.
    pub async fn for_worker(env: &Env, settings: &BTreeMap<String, String>) -> Self {
        Self::find(env, settings.get(PATH).map(String::as_str)).await
    }

    /// All of them as connectors.
    pub fn plugins(&self) -> impl Iterator<Item = Plugin> {
        self.0.iter().map(Program::plugin)
    }
}
