//! Resets the offsets of an application's input and intermediate topics.

use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::{Reset, bracketed};
use crate::error::Error;
use crate::group_tool::new_offsets::Offsets;
use crate::group_tool::plan;
use crate::java::{hash_order, sized_hash_order};
use crate::json::read_text;
use crate::time;

type Partition = (Str, i32);

impl Reset<'_> {
    /// Returns false if a topic does not exist.
    pub(super) async fn reset_offsets(&mut self) -> Result<bool, Error> {
        let (inputs, others) = (self.listed("input-topics"), self.listed("intermediate-topics"));
        if self.context.given.has("intermediate-topics") {
            self.print("WARN: `--intermediate-topics` is deprecated and will be removed in a future release")?;
        }
        if inputs.is_empty() && others.is_empty() {
            self.print("No input or intermediate topics specified. Skipping seek.")?;
            return Ok(true);
        }
        let has_all = self.announce(&inputs, &others)?;
        let group = self.application.clone();
        let (inputs, mut others) =
            (self.partitions(&inputs).await?, self.partitions(&others).await?);
        others.retain(|at| !inputs.contains(at));
        if inputs.is_empty() && others.is_empty() {
            return Ok(has_all);
        }
        let mut offsets = Offsets::new();
        if !inputs.is_empty() {
            self.print(format!(
                "Following input topics offsets will be reset to (for consumer group {group})"
            ))?;
            offsets = self.new_offsets(&inputs).await?;
        }
        for (topic, partition) in &inputs {
            let offset = offsets[&(topic.clone(), *partition)];
            self.print(format!("Topic: {topic} Partition: {partition} Offset: {offset}"))?;
        }
        if !others.is_empty() {
            self.print(format!("Following intermediate topics offsets will be reset to end (for consumer group {group})"))?;
            others.iter().try_for_each(|(topic, _)| self.print(format!("Topic: {topic}")))?;
            offsets.extend(self.at(&others, LATEST).await?);
        }
        if !self.context.given.has("dry-run") {
            self.context.set_group_offsets(&group, &offsets).await?;
        }
        self.print("Done.")?;
        Ok(has_all)
    }

    /// Names the topics, and those among them that are missing. Returns true if none is.
    fn announce(&mut self, inputs: &[Str], others: &[Str]) -> Result<bool, Error> {
        let kinds =
            [(inputs, "Reset-offsets", "input", " "), (others, "Seek-to-end", "intermediate", "")];
        for (topics, action, kind, _) in kinds.iter().filter(|(topics, ..)| !topics.is_empty()) {
            self.print(format!("{action} for {kind} topics {}", bracketed(topics)))?;
        }
        let mut has_all = true;
        for (topics, _, kind, space) in kinds {
            let missing: Vec<_> = topics.iter().filter(|it| !self.topics.contains(it)).collect();
            if !missing.is_empty() {
                has_all = false;
                self.print(format!("Following {kind} topics are not found, skipping them"))?;
            }
            missing.iter().try_for_each(|topic| self.print(format!("Topic:{space}{topic}")))?;
        }
        Ok(has_all)
    }

    /// Returns the partitions of those topics that exist, in Java's order.
    async fn partitions(&self, topics: &[Str]) -> Result<Vec<Partition>, Error> {
        let mut partitions = Vec::new();
        for topic in self.topics.iter().filter(|topic| topics.contains(topic)) {
            let found = self.context.admin.cluster().partitions(topic, false).await?;
            partitions.extend(found.iter().map(|it| (topic.clone(), it.partition_index)));
        }
        Ok(hash_order(partitions, |at| at))
    }

    async fn at(&self, partitions: &[Partition], timestamp: i64) -> Result<Offsets, Error> {
        self.context.look_up(partitions.iter().map(|at| (at.clone(), timestamp)).collect()).await
    }

    /// Returns an offset for each partition.
    async fn new_offsets(&mut self, partitions: &[Partition]) -> Result<Offsets, Error> {
        let (given, env) = (self.context.given, self.context.env);
        let wanted = if let Some(offset) = given.parsed::<i64>("to-offset")? {
            partitions.iter().map(|at| (at.clone(), offset)).collect()
        } else if let Some(by) = given.parsed::<i64>("shift-by")? {
            let committed = self.context.admin.group_offsets(&self.application, None).await?;
            let start = if self.starts_at_earliest { EARLIEST } else { LATEST };
            let mut offsets = self.at(partitions, start).await?;
            for (at, offset) in &mut offsets {
                *offset = committed.get(at).map_or(*offset, |it| it.offset).saturating_add(by);
            }
            offsets
        } else if let Some(path) = given.one("from-file")? {
            let group = [self.application.to_string()];
            let mut plan = plan::parse(&read_text(env.files(), path)?, &group)?;
            plan.remove(&self.application).unwrap_or_default()
        } else if let Some(text) = given.one("to-datetime")? {
            return self.since(partitions, time::timestamp(text)?).await;
        } else if let Some(text) = given.one("by-duration")? {
            let timestamp = env.clock().wall_ms().saturating_sub(time::duration_ms(text)?);
            return self.since(partitions, timestamp).await;
        } else {
            return self
                .at(partitions, if given.has("to-latest") { LATEST } else { EARLIEST })
                .await;
        };
        self.within_logs(partitions, &wanted).await
    }

    async fn since(&mut self, partitions: &[Partition], timestamp: i64) -> Result<Offsets, Error> {
        let mut offsets = self.at(partitions, timestamp.max(0)).await?;
        let empty: Vec<_> = partitions.iter().filter(|at| offsets[*at] < 0).cloned().collect();
        for (topic, partition) in &empty {
            self.print(format!(
                "Partition {partition} from topic {topic} is empty, without a committed record. \
                 Falling back to latest known offset."
            ))?;
        }
        offsets.extend(self.at(&empty, LATEST).await?);
        Ok(offsets)
    }

    async fn within_logs(
        &mut self,
        partitions: &[Partition],
        wanted: &Offsets,
    ) -> Result<Offsets, Error> {
        let (starts, ends) =
            (self.at(partitions, EARLIEST).await?, self.at(partitions, LATEST).await?);
        let mut offsets = Offsets::new();
        let capacity = if self.context.given.has("from-file") { 16 } else { partitions.len() };
        for at in &sized_hash_order(capacity, partitions.to_vec(), |at| at) {
            let missing =
                || Error::Refused(format!("ERROR: the file has no offset for {}-{}", at.0, at.1));
            let offset = *wanted.get(at).ok_or_else(missing)?;
            let (how, moved) = match offset {
                _ if offset >= ends[at] => ("higher than latest", ends[at]),
                _ if offset <= starts[at] => ("lower than earliest", starts[at]),
                _ => ("", offset),
            };
            if !how.is_empty() {
                self.print(format!(
                    "New offset ({offset}) is {how} offset. Value will be set to {moved}"
                ))?;
            }
            offsets.insert(at.clone(), moved);
        }
        Ok(offsets)
    }
}
