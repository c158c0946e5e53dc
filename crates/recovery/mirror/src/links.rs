//! Creates, changes and shows links, as a client of the cluster that has them.

use std::time::Duration;

use client_core::{BoxFuture, ClientConfig, Cluster, ClusterSnapshot};
use wire::ErrorCode;
use wire::extensions::ImportRequest;

use crate::error::During as _;
use crate::layout::{self, check_identity};
use crate::link::{Goal, Link, LinkOptions, Source, check_name};
use crate::report::{LinkReport, Phase};
use crate::rewind::{self, CutAll};
use crate::state::{Change, Key, LinkState};
use crate::store::Store;
use crate::{Error, Scope, SwitchPlan, exposure, secrets};

const KEY_POLL: Duration = Duration::from_millis(100);
const KEY_POLLS: usize = 300;

type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// What an operator can ask of a link. The brokers carry it out, also if the caller goes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    Pause,
    /// Also cancels a promotion that is still waiting.
    Resume,
    Promote,
    Failover,
}

/// The links of a cluster.
pub struct Links {
    pub(crate) cluster: Cluster,
    /// `None` until the cluster has had a link.
    store: Option<Store>,
}

impl Links {
    /// Reads the links, and follows their changes from then on.
    ///
    /// # Errors
    /// The state topic exists and cannot be read.
    pub fn open(cluster: &Cluster) -> Call<'_, Self> {
        Box::pin(async move {
            let topics = [crate::STATE_TOPIC.into()];
            let found = cluster.metadata(Some(&topics)).await.during("reach the cluster")?.topics;
            let code = found.first().map_or(0, |topic| topic.error_code);
            let mut links = Links { cluster: cluster.clone(), store: None };
            if code != ErrorCode::UnknownTopicOrPartition.code() {
                links.store.insert(Store::open(cluster)).catch_up().await?;
            }
            Ok(links)
        })
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.cluster.env().clock().wall_ms()
    }

    /// Maps the ID of each mirror topic, also a promoted one, to the ID of its source topic.
    pub fn source_ids(&self) -> std::collections::BTreeMap<String, String> {
        let state = self.store.as_ref().map(Store::state);
        let links = state.iter().flat_map(|state| state.links.values());
        let topics = links.flat_map(|link| link.topics.values());
        topics.map(|it| (it.local_id.clone(), it.source_id.clone())).collect()
    }

    pub fn reports(&self) -> Vec<LinkReport> {
        self.store.iter().flat_map(|store| LinkReport::all(&store.state(), self.now_ms())).collect()
    }

    /// # Errors
    /// There is no such link.
    pub fn report(&self, name: &str) -> Result<LinkReport, Error> {
        let of =
            |store: &Store| store.with(name, |state| LinkReport::of(name, state, self.now_ms()));
        self.store.as_ref().and_then(of).ok_or_else(|| self.unknown(name))
    }

    fn unknown(&self, name: &str) -> Error {
        let names: Vec<String> = self.reports().into_iter().map(|link| link.name).collect();
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Error::Rejected(format!("mirror link {name} does not exist (links: {known})"))
    }

    pub(crate) fn find(&self, name: &str) -> Result<(&Store, Link, LinkState), Error> {
        let found = self.store.as_ref().and_then(|store| {
            store.with(name, |state| Some((store, state.link.clone()?, state.clone())))
        });
        found.ok_or_else(|| self.unknown(name))
    }

    /// # Errors
    /// The name is taken, an option is invalid, the source cannot be reached from here, or this cluster
    /// is more open than the source.
    pub fn create<'a>(
        &'a mut self,
        name: &'a str,
        source: &'a Source,
        options: LinkOptions,
    ) -> Call<'a, ()> {
        Box::pin(self.create_with(name, source, Link { options, ..Link::default() }, Vec::new()))
    }

    /// Fills in the link's source. The link begins with `records`.
    pub(crate) async fn create_with(
        &mut self,
        name: &str,
        source: &Source,
        mut link: Link,
        records: Vec<Change>,
    ) -> Result<(), Error> {
        check_name(name)?;
        link.options.check()?;
        if self.report(name).is_ok() {
            return Err(Error::Rejected(format!("mirror link {name} exists already")));
        }
        let (remote, local) = (self.identify(source).await?, self.check_brokers().await?);
        // Clusters from one template often have the same ID.
        let is_own = |address| local.brokers.values().any(|own| own == address);
        if remote.cluster_id == local.cluster_id && remote.brokers.values().any(is_own) {
            return Err(Error::Rejected(format!("{} is this cluster itself", source.servers)));
        }
        exposure::check_clusters(&link.options, &source.client(self.cluster.env())?, &self.cluster)
            .await?;
        link.cluster_id.clone_from(&remote.cluster_id);
        if self.store.is_none() {
            Store::create(&self.cluster).await?;
        }
        let store = &*self.store.get_or_insert_with(|| Store::open(&self.cluster));
        store.catch_up().await?;
        set_source(&mut link, (&self.cluster, store), source, &remote).await?;
        // Brokers may have written records of an earlier link with this name after its deletion.
        let mut changes = store.with(name, |state| state.tombstones(name));
        changes.extend(records);
        changes.push(Key::Link.put(name, &link));
        store.write(changes).await
    }

    async fn identify(&self, source: &Source) -> Result<ClusterSnapshot, Error> {
        let client = source.client(self.cluster.env())?;
        layout::of(&client, Some(&[]), "the source").await
    }

    /// Returns the brokers, unless one does not know of links, and so would accept writes.
    pub(crate) async fn check_brokers(&self) -> Result<ClusterSnapshot, Error> {
        let layout = layout::local(&self.cluster, Some(&[])).await?;
        for &broker in layout.brokers.keys() {
            let probe = ImportRequest { link: "probe".into(), ..ImportRequest::default() };
            match self.cluster.import(broker, &probe).await {
                Err(client_core::Error::Refused {
                    code: ErrorCode::UnknownTopicOrPartition,
                    ..
                }) => {
                    return Err(Error::Rejected(format!(
                        "broker {broker} is too old for mirror links"
                    )));
                }
                probed => probed.during(format!("mirror to broker {broker}"))?,
            };
        }
        Ok(layout)
    }

    /// Gives a link other options, and with `source` another address or credentials.
    ///
    /// # Errors
    /// An option is invalid, or the source is another cluster.
    pub fn update<'a>(
        &'a self,
        name: &'a str,
        source: Option<&'a Source>,
        options: LinkOptions,
    ) -> Call<'a, ()> {
        Box::pin(async move {
            self.find(name)?.0.catch_up().await?;
            let (store, mut link, _) = self.find(name)?;
            options.check()?;
            if let Some(source) = source {
                let remote = self.identify(source).await?;
                check_identity(&remote.cluster_id, &link.cluster_id)?;
                set_source(&mut link, (&self.cluster, store), source, &remote).await?;
            }
            // A promotion may have begun while the source was being asked.
            store.catch_up().await?;
            let Link { servers, all_servers, sealed, .. } = link;
            let link = Link { servers, all_servers, sealed, options, ..self.find(name)?.1 };
            store.write(vec![Key::Link.put(name, &link)]).await
        })
    }

    /// Gives a command for the whole link.
    ///
    /// # Errors
    /// The link has stopped, or the state topic cannot be written.
    pub fn command<'a>(&'a self, name: &'a str, command: Command) -> Call<'a, ()> {
        Box::pin(async move { self.switch(name, command, &Scope::default()).await })
    }

    /// Says what a promotion or a failover would do.
    ///
    /// # Errors
    /// There is no such link, or the scope selects nothing.
    pub fn plan<'a>(
        &'a self,
        name: &'a str,
        command: Command,
        scope: &'a Scope,
    ) -> Call<'a, SwitchPlan> {
        Box::pin(async move {
            let state = Box::new(self.find(name)?.2);
            let mut tails = rewind::Tails::default();
            if command == Command::Failover && scope.is_whole() {
                tails = Box::pin(rewind::Tails::read(&self.cluster, &state)).await?;
            }
            SwitchPlan::new(&state, &self.report(name)?, command, scope, &tails)
        })
    }

    /// Gives a command for the link or a part of it, in place of a promotion that is still waiting.
    ///
    /// # Errors
    /// The link has stopped, the scope selects nothing or does not [decide](Self::decide_fence) about a
    /// source that runs, or the state topic cannot be written.
    pub fn switch<'a>(&'a self, name: &'a str, command: Command, scope: &'a Scope) -> Call<'a, ()> {
        Box::pin(async move {
            self.find(name)?.0.catch_up().await?;
            let fences = self.decide_fence(name, command, scope).await?;
            let ((store, link, state), phase) = (self.find(name)?, self.report(name)?.phase);
            let part = scope.part(&state, command)?;
            let is_unsaved = link.cut_all == Some(CutAll::Unsaved);
            let goal = match (command, phase) {
                (Command::Failover, Phase::Stopping) if is_unsaved && part.is_none() => link.goal,
                (Command::Promote | Command::Failover, Phase::Stopping) => return Ok(()),
                _ if phase == Phase::Stopping || phase.has_ended() => {
                    let text = format!("mirror link {name} is {}, which is final", phase.name());
                    return Err(Error::Rejected(text));
                }
                // Its fences would stay.
                _ if part.is_some()
                    && (phase == Phase::Promoting
                        || state.waiting_part().is_some_and(|it| {
                            part.as_ref().is_some_and(|new| new.topics != it.topics)
                        })) =>
                {
                    return Err(Error::Rejected(format!(
                        "another promotion of link {name} is waiting; cancel it with: ottla mirror resume {name}"
                    )));
                }
                (Command::Failover, _) if part.is_some() => link.goal,
                (Command::Promote, _) if part.is_some() => Goal::Mirror,
                (Command::Pause, _) => Goal::Pause,
                (Command::Resume, _) => Goal::Mirror,
                (Command::Promote, _) => Goal::Promote,
                (Command::Failover, _) => Goal::Failover,
            };
            let link = Link { goal, part, fences, cut_all: None, ..link };
            store.write(vec![Key::Link.put(name, &link)]).await
        })
    }

    /// Forgets a link. The topics of a paused one stay read-only, and a link of the same name
    /// continues them.
    ///
    /// # Errors
    /// The link is neither paused nor ended.
    pub fn delete<'a>(&'a self, name: &'a str) -> Call<'a, ()> {
        Box::pin(async move {
            let ((store, _, state), phase) = (self.find(name)?, self.report(name)?.phase);
            if phase != Phase::Paused && !phase.has_ended() {
                return Err(Error::Rejected(format!(
                    "mirror link {name} is {}; promote it, fail it over or pause it first",
                    phase.name()
                )));
            }
            if let Some(topic) =
                state.fences.keys().find(|it| phase == Phase::Paused && state.follows(it))
            {
                return Err(Error::Rejected(format!(
                    "topic {topic} is still fenced in the source; wait until the link has lifted that, or fail over"
                )));
            }
            store.write(state.tombstones(name)).await
        })
    }
}

/// Also stores the source's other brokers, since those that were given may be down after a restart.
async fn set_source(
    link: &mut Link,
    (cluster, store): (&Cluster, &Store),
    source: &Source,
    remote: &ClusterSnapshot,
) -> Result<(), Error> {
    let mut all = source.servers.clone();
    for (host, port) in remote.brokers.values().filter(|_| remote.brokers.len() > 1) {
        let address =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        if all.split(',').all(|given| given.trim() != address) {
            all = format!("{all},{address}");
        }
    }
    link.sealed = seal(cluster, store, source, &all).await?;
    (link.servers, link.all_servers) = (source.servers.clone(), Some(all));
    Ok(())
}

/// Encrypts the connection properties, once the brokers have published their key.
async fn seal(
    cluster: &Cluster,
    store: &Store,
    source: &Source,
    all_servers: &str,
) -> Result<Option<String>, Error> {
    let mut properties = source.properties.clone();
    properties.retain(|name, _| ClientConfig::is_property(name) && name != "bootstrap.servers");
    if properties.is_empty() {
        return Ok(None);
    }
    properties.insert("bootstrap.servers".to_owned(), all_servers.to_owned());
    for _ in 0..KEY_POLLS {
        let key = store.state().public_key.clone();
        if let Some(key) = key {
            let sealed = secrets::seal(cluster.env().random(), &key, &source.servers, &properties);
            let invalid = || Error::Rejected("the brokers' public key is invalid".to_owned());
            return sealed.map(Some).ok_or_else(invalid);
        }
        cluster.env().sleep(KEY_POLL).await;
    }
    Err(Error::Unavailable(
        "no broker has published the key for credentials; see their logs".to_owned(),
    ))
}
