//! Carries out the incidents of a [`DiskPlan`]: directories are lost, restored and mixed up.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client_core::{Admin, Cluster};
use config::{Sources, StaticConfig};
use env::{Files, SimNode};
use tokio::time::sleep;

use super::disk_plan::{Directory, DiskPlan, End, Formation, Incident, Restart};
use super::replicas::Replicas;
use super::{NODES, RECOVERY_MAX, TIMING, all, boxed, settings, wrong};
use crate::history::{Event, History};
use crate::host::{Command, Host};
use crate::plan::Plan;

pub(super) const DATA: &str = "/data0";
/// Where a node's own directory is while another stands in for it.
const ASIDE: &str = "/aside";

/// The files of a directory, by their paths below it; `None` for a directory.
type Copy = Vec<(PathBuf, Option<Vec<u8>>)>;

/// Returns the command that first starts a node, counted from 0.
pub(super) fn command(plan: &Plan, formation: Formation, node: usize) -> Command {
    let id = node + 1;
    match formation {
        Formation::VoterList => Command::of(settings(plan, id), None),
        Formation::VoterListWithId => Command::of(settings(plan, id), Some("cluster")),
        Formation::Join => {
            let address =
                format!("advertised.listeners=PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
            let settings = without_file(plan, (node == 0).then_some("0.0.0.0:9092"), Some(address));
            Command { join: (node > 0).then_some("n1:9092"), ..Command::of(settings, None) }
        }
    }
}

fn without_file(plan: &Plan, listen: Option<&str>, address: Option<String>) -> StaticConfig {
    let of_plan = plan.server.iter().map(|(name, value)| (*name, value.as_str()));
    let pairs =
        TIMING.iter().copied().chain(of_plan).chain([("auto.create.topics.enable", "false")]);
    let overrides: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={value}")).chain(address).collect();
    let overrides = overrides.iter().map(String::as_str).collect();
    match StaticConfig::from_sources(Sources {
        log_dir: DATA,
        listen,
        overrides,
        ..Sources::default()
    }) {
        Ok(settings) => settings,
        Err(error) => panic!("the plan's settings are rejected: {error}"),
    }
}

/// Starts the nodes one after the other, so that each gets the id of its host, and waits until all
/// are voters.
pub(super) async fn grow(processes: &[Host<'_>], cluster: &Cluster) {
    let admin = Admin::new(cluster);
    let is_serving = async |count| {
        let Ok(metadata) = cluster.metadata(Some(&[])).await else { return false };
        metadata.brokers.len() == count
    };
    for (process, count) in processes.iter().zip(1..) {
        process.start();
        while !is_serving(count).await {
            sleep(Duration::from_millis(100)).await;
        }
    }
    while !admin.describe_quorum().await.is_ok_and(|it| it.state.current_voters.len() == NODES) {
        sleep(Duration::from_millis(100)).await;
    }
}

pub(super) struct Incidents<'a> {
    pub(super) plan: &'a Plan,
    pub(super) nodes: &'a [SimNode],
    pub(super) processes: &'a [Host<'a>],
    pub(super) cluster: &'a Cluster,
    pub(super) history: &'a History,
    pub(super) replicas: &'a Replicas<'a>,
}

impl Incidents<'_> {
    pub(super) async fn play(&self, disks: &DiskPlan) {
        for incident in &disks.incidents {
            self.play_one(disks.formation, incident).await;
            if !self.replicas.until_in_sync(self.cluster, RECOVERY_MAX).await {
                let what = "replicas are out of sync although all directories are back";
                return wrong(self.history, what.to_owned());
            }
        }
    }

    async fn play_one(&self, formation: Formation, incident: &Incident) {
        let ms = Duration::from_millis;
        // By then every node has stored a high watermark.
        sleep(ms(1_000)).await;
        let copies: Vec<Copy> =
            self.nodes.iter().map(|node| expect(copy(&node.disk().files()))).collect();
        sleep(ms(incident.copy_age)).await;
        self.replicas.look();
        for restart in &incident.restarts {
            self.note(restart, &format!("{:?}", restart.end));
            self.end(restart.node, restart.end).await;
        }
        for restart in &incident.restarts {
            sleep(ms(restart.after)).await;
            self.note(restart, &format!("starts with the directory {:?}", restart.directory));
            let (files, process) =
                (self.nodes[restart.node].disk().files(), &self.processes[restart.node]);
            match restart.directory {
                Directory::Own => {
                    self.start_own(formation, restart);
                    continue;
                }
                Directory::Empty => expect(stand_in(&files, &Copy::new())),
                Directory::CopyOf(other) => expect(stand_in(&files, &copies[other])),
            }
            let command = command(self.plan, formation, restart.node);
            process.start_as(Command { may_refuse: true, ..command });
        }
        let wrong = incident.restarts.iter().filter(|restart| restart.directory != Directory::Own);
        all(wrong.map(|restart| {
            boxed(async move {
                sleep(ms(restart.back_after)).await;
                self.note(restart, "gets its own directory back");
                self.end(restart.node, End::Kill).await;
                expect(put_back(&self.nodes[restart.node].disk().files()));
                self.start_own(formation, restart);
            })
        }))
        .await;
    }

    async fn end(&self, node: usize, end: End) {
        match end {
            End::Stop => self.processes[node].stop().await,
            End::Kill => self.processes[node].kill(),
            End::PowerLoss => self.processes[node].lose_power(),
        }
    }

    fn start_own(&self, formation: Formation, restart: &Restart) {
        self.processes[restart.node].start_as(match formation {
            Formation::Join if restart.forgets_flags => {
                Command::of(without_file(self.plan, None, None), None)
            }
            _ => command(self.plan, formation, restart.node),
        });
    }

    fn note(&self, restart: &Restart, what: &str) {
        self.history.add(None, Event::Fault(format!("n{}: {what}", restart.node + 1)));
    }
}

pub(super) fn expect<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|error| panic!("a healthy simulated disk fails: {error}"))
}

/// Copies the data directory at one instant, as a snapshot of the file system does.
fn copy(files: &Files) -> io::Result<Copy> {
    let (mut copy, mut dirs) = (Copy::new(), vec![PathBuf::from(DATA)]);
    while let Some(dir) = dirs.pop() {
        for entry in files.read_dir(&dir)? {
            let path = dir.join(&entry.name);
            let content = if entry.is_dir { None } else { Some(files.read(&path)?) };
            dirs.extend(entry.is_dir.then(|| path.clone()));
            copy.push((path, content));
        }
    }
    Ok(copy)
}

fn stand_in(files: &Files, copy: &Copy) -> io::Result<()> {
    files.rename(DATA, ASIDE)?;
    files.create_dir_all(DATA)?;
    for (path, content) in copy {
        match content {
            Some(content) => files.write_atomically(path, content)?,
            None => files.create_dir_all(path)?,
        }
    }
    files.sync_dir(Path::new("/"))
}

fn put_back(files: &Files) -> io::Result<()> {
    files.remove_dir_all(DATA)?;
    files.rename(ASIDE, DATA)?;
    files.sync_dir(Path::new("/"))
}
