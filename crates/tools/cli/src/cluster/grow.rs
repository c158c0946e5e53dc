//! `ottla cluster grow`: from one node to three.

use std::collections::{BTreeMap, BTreeSet};

use broker_reports::ServicesReport;
use clap::Args;
use client_core::{ConfigChange, TOPIC_RESOURCE};
use kafka_tools::error::Error;
use reassignment::{MIN_IN_SYNC, Move, Survey, is_unknown_topic, min_in_sync, names, topics_of};
use sorting::CollectMap as _;
use wire::Str;

use super::super::show::{Cell, counted, titled_table};
use super::super::topic::no_such_topic;
use super::super::{Context, Format};
use super::moving::carry_out;
use super::{Speed, cost_of, print, size, tell_leaderless};

/// The options of `ottla cluster grow`.
#[derive(Debug, Args)]
pub struct Grow {
    /// The topics whose replication factor is raised.
    topics: Vec<String>,
    /// Raises the replication factor of all topics.
    #[arg(long, conflicts_with = "topics")]
    all: bool,
    /// The target replication factor. It is never lowered.
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    replicas: u16,
    /// The target min.insync.replicas. The default is a majority of the replicas. It is never
    /// lowered.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    min_in_sync: Option<u16>,
    #[command(flatten)]
    pub(super) speed: Speed,
}

/// The plan for a topic.
#[derive(Debug, Default)]
struct Growth {
    /// Its fewest replicas, now and afterwards.
    replicas: (usize, usize),
    min_in_sync: (usize, usize),
    bytes: u64,
}

impl Growth {
    fn is_done(&self) -> bool {
        self.replicas.0 == self.replicas.1 && self.min_in_sync.0 == self.min_in_sync.1
    }
}

impl Grow {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let survey = Survey::of(&context.admin).await?;
        let (count, min) = self.counts()?;
        let up = survey.layout.brokers().filter(|broker| broker.is_up).count();
        if up < count {
            let (count, up) = (counted(count as i64, "replica"), counted(up as i64, "broker"));
            return Err(Error::Refused(format!(
                "cannot place {count} with only {up} available; add a broker on another host with \
                 `ottla start --join`"
            )));
        }
        tell_leaderless(context, &survey)?;
        let mut chosen = self.chosen(&survey)?;
        if let Some(broker) = survey.layout.brokers().find(|broker| broker.is_up) {
            let report = context.admin.read_report::<ServicesReport>(broker.id).await;
            let report = client_core::unless_withheld(report)?.flatten();
            let audit_topic = report.and_then(|report| report.audit_topic).map(Str::from);
            chosen.extend(audit_topic.filter(|it| names(&survey.topics).contains(it)));
        }
        let is_chosen = |partition: &reassignment::Partition| chosen.contains(&partition.topic);
        let moves = reassignment::raise(&survey.layout, count, is_chosen);
        let minimums =
            min_in_sync(&context.admin, &chosen.iter().cloned().collect::<Vec<_>>()).await?;
        let plan = plan(&survey, &chosen, &moves, &minimums, min);
        let to_do: Vec<(&Str, &Growth)> = plan.iter().filter(|(_, of)| !of.is_done()).collect();
        if to_do.is_empty() && survey.begun().is_empty() {
            if context.format == Format::Json {
                show(context, &to_do)?;
            }
            return print(context, "Nothing to do: all selected topics have enough replicas.");
        }
        show(context, &to_do)?;
        if !survey.begun().is_empty() {
            let partitions = counted(survey.begun().len() as i64, "partition");
            print(context, &format!("Reassignment already in progress: {partitions}."))?;
        }
        print(context, &cost_of(&moves, self.speed.throttle))?;
        if !self.speed.execute {
            return print(
                context,
                "Dry run: nothing was changed. Add --execute to apply this plan.",
            );
        }
        context.terminal.flush()?;
        carry_out(context, &survey, moves, self.speed.throttle).await?;
        raise_minimums(context, &plan).await
    }

    /// Returns the number of replicas, and how many of them must have a record.
    fn counts(&self) -> Result<(usize, usize), Error> {
        let min = self.min_in_sync.unwrap_or(self.replicas / 2 + 1).min(self.replicas);
        if self.min_in_sync.is_some_and(|asked| asked > self.replicas) {
            return Err(Error::Refused(format!(
                "--min-in-sync must not exceed --replicas ({})",
                self.replicas
            )));
        }
        Ok((self.replicas.into(), min.into()))
    }

    fn chosen(&self, survey: &Survey) -> Result<BTreeSet<Str>, Error> {
        let known = names(&survey.topics);
        if let Some(unknown) =
            self.topics.iter().find(|name| !known.iter().any(|it| **it == ***name))
        {
            return Err(no_such_topic(unknown));
        }
        let is_chosen = |name: &Str| {
            self.all
                || system_topics::is_reserved(name)
                || self.topics.iter().any(|it| **name == **it)
        };
        Ok(known.into_iter().filter(is_chosen).collect())
    }
}

fn plan(
    survey: &Survey,
    chosen: &BTreeSet<Str>,
    moves: &[Move],
    minimums: &BTreeMap<Str, usize>,
    min: usize,
) -> BTreeMap<Str, Growth> {
    let fewest = |layout: &reassignment::Layout| {
        let mut fewest: BTreeMap<Str, usize> = BTreeMap::new();
        for partition in layout.partitions() {
            let count = fewest.entry(partition.topic.clone()).or_insert(usize::MAX);
            *count = partition.replicas.len().min(*count);
        }
        fewest
    };
    let (now, then) = (fewest(&survey.layout), fewest(&survey.layout.after(moves)));
    let growth = |topic: &Str| {
        let of = |counts: &BTreeMap<Str, usize>| counts.get(topic).copied().unwrap_or(0);
        let current = minimums.get(topic).copied().unwrap_or(1);
        let of_topic = moves.iter().filter(|change| change.topic == *topic);
        let growth = Growth {
            replicas: (of(&now), of(&then)),
            min_in_sync: (current, current.max(min.min(of(&then)))),
            bytes: of_topic.map(Move::bytes_copied).sum(),
        };
        (topic.clone(), growth)
    };
    debug_assert!(topics_of(moves).iter().all(|topic| chosen.contains(*topic)));
    chosen.iter().map(growth).collect_map()
}

fn show(context: &mut Context<'_>, plan: &[(&Str, &Growth)]) -> Result<(), Error> {
    let count = |count: usize| Cell::Number(i64::try_from(count).unwrap_or(i64::MAX));
    let rows = plan.iter().map(|(topic, growth)| {
        vec![
            Cell::from(topic.as_str()),
            count(growth.replicas.0),
            count(growth.replicas.1),
            count(growth.min_in_sync.0),
            count(growth.min_in_sync.1),
            Cell::Measure(size(growth.bytes)),
        ]
    });
    let columns = [
        ("topic", "topic"),
        ("replicas", "replicas"),
        ("will have", "replicas after"),
        ("min in sync", "min isr"),
        ("will need", "min isr after"),
        ("to copy", "to copy"),
    ];
    titled_table(context, &columns, rows.collect())
}

/// Raises `min.insync.replicas` where all partitions have enough replicas in sync by now: earlier,
/// producers would be refused.
async fn raise_minimums(
    context: &mut Context<'_>,
    plan: &BTreeMap<Str, Growth>,
) -> Result<(), Error> {
    let mut in_sync: BTreeMap<Str, usize> = BTreeMap::new();
    for topic in context.admin.list_topics().await? {
        let fewest = topic.partitions.iter().map(|partition| partition.isr_nodes.len()).min();
        in_sync.insert(topic.name.unwrap_or_default(), fewest.unwrap_or(0));
    }
    // With their new replicas, the default of most topics is high enough, and goes on following them.
    let minimums = min_in_sync(&context.admin, &Vec::from_iter(plan.keys().cloned())).await?;
    let mut lacking = Vec::new();
    for (topic, growth) in plan {
        let (old, new) = growth.min_in_sync;
        if old == new || minimums.get(topic).is_some_and(|now| *now >= new) {
            continue;
        }
        // A topic that was deleted meanwhile needs nothing.
        let Some(count) = in_sync.get(topic) else { continue };
        if *count < new {
            lacking.push(topic.to_string());
            continue;
        }
        let value = ConfigChange::Set(Str::from(new.to_string()));
        let change = vec![(Str::from_static(MIN_IN_SYNC), value)];
        match context.admin.alter_configs(TOPIC_RESOURCE, topic, change).await {
            Err(error) if is_unknown_topic(&error) => {}
            changed => changed?,
        }
    }
    if lacking.is_empty() {
        return Ok(());
    }
    let lacking = lacking.join(", ");
    Err(Error::Refused(format!(
        "min.insync.replicas was not raised for {lacking} because some replicas are not in sync \
         yet; run the command again"
    )))
}
