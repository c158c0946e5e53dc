//! Computes the new offsets of `--reset-offsets`.

use std::collections::BTreeMap;

use client_core::{Error as ClientError, GroupOffset, Partitions};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str};

use super::{Context, Kind, plan};
use crate::error::Error;
use crate::java::hash_order;
use crate::json::read_text;
use crate::options::Refused;
use crate::table::padded;
use crate::time;

/// The new offsets of one group.
pub(crate) type Offsets = Partitions<i64>;

/// Returns the offsets in Java's order.
fn ordered(offsets: &Offsets) -> Vec<((String, i32), i64)> {
    let entry = |((topic, partition), offset): (&(Str, i32), &i64)| {
        ((topic.to_string(), *partition), *offset)
    };
    hash_order(offsets.iter().map(entry).collect(), |entry| &entry.0)
}

impl Context<'_> {
    /// Shows new offsets as a table.
    ///
    /// # Errors
    /// The output is closed.
    pub(crate) fn show_offsets(
        &mut self,
        groups: &[(Str, Offsets)],
        (group_width, topic_width): (usize, usize),
    ) -> Result<(), Error> {
        let mut rows = Vec::new();
        for (group, offsets) in groups {
            for ((topic, partition), offset) in ordered(offsets) {
                rows.push([group.to_string(), topic, partition.to_string(), offset.to_string()]);
            }
        }
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let (group, topic) = (width(0).max(group_width), width(1).max(topic_width));
        let line =
            |row: [&str; 4]| padded([(row[0], group), (row[1], topic), (row[2], 10), (row[3], 0)]);
        let header = line(["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"]);
        self.terminal.print(format!("\n{header}"))?;
        for row in &rows {
            self.terminal.print(line([&row[0], &row[1], &row[2], &row[3]]))?;
        }
        Ok(())
    }

    /// Prints new offsets in the format of `--from-file`.
    ///
    /// # Errors
    /// The output is closed.
    pub(crate) fn export_offsets(&mut self, groups: &[(Str, Offsets)]) -> Result<(), Error> {
        let is_single = self.given.all("group").len() == 1;
        for (group, offsets) in groups {
            for ((topic, partition), offset) in ordered(offsets) {
                let group = if is_single { String::new() } else { format!("{group},") };
                self.terminal.print(format!("{group}{topic},{partition},{offset}"))?;
            }
        }
        self.terminal.print("")?;
        Ok(())
    }

    /// Commits new offsets for a group without members.
    ///
    /// # Errors
    /// The coordinator refuses them.
    pub(crate) async fn set_group_offsets(
        &self,
        group: &Str,
        offsets: &Offsets,
    ) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        let committed = |(key, offset): (&(Str, i32), &i64)| {
            let offset = GroupOffset { offset: *offset, leader_epoch: -1, metadata: Str::new() };
            (key.clone(), offset)
        };
        let committed = offsets.iter().map(committed).collect();
        Ok(self.admin.alter_group_offsets(group, &committed).await?)
    }

    /// Returns the partitions in the topic options.
    ///
    /// # Errors
    /// One of the topics does not exist.
    pub(crate) async fn existing_partitions(&mut self) -> Result<Vec<(Str, i32)>, Error> {
        let (partitions, missing) = self.partitions().await?;
        if !missing.is_empty() {
            let unknown = ClientError::refused(ErrorCode::UnknownTopicOrPartition.code(), None);
            return Err(unknown.into());
        }
        let mut topics: Vec<Str> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
        topics.dedup();
        let described = self.admin.cluster().metadata(Some(&topics)).await?.topics;
        let is_there = |(topic, partition): &(Str, i32)| {
            let found = described.iter().filter(|found| found.name.as_ref() == Some(topic));
            found.flat_map(|found| &found.partitions).any(|at| at.partition_index == *partition)
        };
        let unknown = partitions.iter().filter(|key| !is_there(key));
        let unknown: Vec<String> = unknown.map(|(topic, at)| format!("{topic}-{at}")).collect();
        if !unknown.is_empty() {
            let unknown = unknown.join(", ");
            let problem = format!("The partitions \"{unknown}\" do not exist");
            let kind = self.kind.name();
            self.tell_error(format!("Executing {kind} command failed due to {problem}"))?;
            let class = crate::exception::class_of(ErrorCode::UnknownTopicOrPartition);
            self.terminal.print_error(format!("{class}: {problem}"));
            return Err(Error::AlreadyReported);
        }
        Ok(partitions)
    }

    /// Returns the new offsets of a group; `None` if no option sets them.
    ///
    /// # Errors
    /// An option is invalid or cannot be applied.
    pub(crate) async fn new_offsets(
        &mut self,
        group: &Str,
        partitions: Vec<(Str, i32)>,
    ) -> Result<Option<Offsets>, Error> {
        let given = self.given;
        let long = |name: &str| match given.parsed::<i64>(name) {
            Ok(number) => Ok(number),
            Err(refused) => Err(Error::Refused(refused.0)),
        };
        let same = |time: i64| partitions.iter().map(move |key| (key.clone(), time)).collect();
        let offsets = if let Some(offset) = long("to-offset")? {
            self.in_range(same(offset)).await?
        } else if given.has("to-earliest") {
            self.look_up(same(EARLIEST)).await?
        } else if given.has("to-latest") {
            self.look_up(same(LATEST)).await?
        } else if let Some(by) = long("shift-by")? {
            let committed = self.admin.group_offsets(group, None).await?;
            self.in_range(shifted(partitions, &committed, by)?).await?
        } else if let Some(text) = given.one("to-datetime")? {
            self.first_since(same(time::timestamp(text)?)).await?
        } else if let Some(text) = given.one("by-duration")? {
            let now = self.env.clock().wall_ms();
            self.first_since(same(now.saturating_sub(time::duration_ms(text)?))).await?
        } else if let Some(path) = given.one("from-file")? {
            let unreadable = |error| Error::Refused(format!("java.io.IOException: {error}"));
            let text = read_text(self.env.files(), path).map_err(unreadable)?;
            match plan::parse(&text, given.all("group"))?.get(group) {
                Some(offsets) => self.in_range(offsets.clone()).await?,
                None => {
                    self.tell_error(format!("No reset plan for group {group} found."))?;
                    Offsets::new()
                }
            }
        } else if given.has("to-current") {
            self.as_committed(group, partitions).await?
        } else {
            return Ok(None);
        };
        Ok(Some(offsets))
    }

    /// Returns the committed offsets or start offsets, or the ends of partitions without one.
    async fn as_committed(
        &self,
        group: &Str,
        partitions: Vec<(Str, i32)>,
    ) -> Result<Offsets, Error> {
        let committed: Offsets = if self.kind == Kind::Share {
            let found = self.admin.share_group_offsets(group).await?.into_iter();
            found.filter_map(|(key, found)| Some((key, found?.start_offset))).collect()
        } else {
            let found = self.admin.group_offsets(group, None).await?.into_iter();
            found.map(|(key, found)| (key, found.offset)).collect()
        };
        let of = |key: &(Str, i32)| committed.get(key).copied();
        let (with, without): (Vec<_>, Vec<_>) =
            partitions.into_iter().partition(|key| committed.contains_key(key));
        let mut offsets =
            self.look_up(without.into_iter().map(|key| (key, LATEST)).collect()).await?;
        offsets.extend(with.into_iter().filter_map(|key| Some((key.clone(), of(&key)?))));
        Ok(offsets)
    }

    /// Looks up the offsets of timestamps.
    pub(crate) async fn look_up(&self, asked: Offsets) -> Result<Offsets, Error> {
        if asked.is_empty() {
            return Ok(asked);
        }
        let found = self.admin.list_offsets(asked, false).await?.into_iter();
        found.map(|(key, result)| Ok((key, result?.offset))).collect()
    }

    /// Returns the first offset at or after each timestamp; the end of the partition if there is
    /// none.
    async fn first_since(&mut self, asked: Offsets) -> Result<Offsets, Error> {
        let mut offsets = self.look_up(asked).await?;
        let without = offsets.iter().filter(|(_, offset)| **offset < 0);
        let without: Vec<(Str, i32)> = without.map(|(key, _)| key.clone()).collect();
        for (topic, partition) in hash_order(without.clone(), |key| key) {
            self.terminal.print(format!(
                "\nWarn: Partition {partition} from topic {topic} is empty. Falling back to \
                 latest known offset."
            ))?;
        }
        let ends = without.into_iter().map(|key| (key, LATEST)).collect();
        offsets.extend(self.look_up(ends).await?);
        Ok(offsets)
    }

    /// Moves the requested offsets into the range of existing records.
    async fn in_range(&mut self, asked: Offsets) -> Result<Offsets, Error> {
        let at = |time: i64| asked.keys().map(move |key| (key.clone(), time)).collect();
        let ends: BTreeMap<_, _> = self.look_up(at(LATEST)).await?;
        let begins: BTreeMap<_, _> = self.look_up(at(EARLIEST)).await?;
        let mut offsets = Offsets::new();
        for (key, offset) in asked {
            let end = ends.get(&key).copied().unwrap_or(offset);
            let begin = begins.get(&key).copied().unwrap_or(offset);
            let moved = if offset > end { end } else { offset.max(begin) };
            if moved != offset {
                let how = if offset > end { "higher than latest" } else { "lower than earliest" };
                let (topic, partition) = &key;
                self.terminal.print_error(format!(
                    "WARN New offset ({offset}) is {how} offset for topic partition \
                     {topic}-{partition}. Value will be set to {moved}."
                ));
            }
            offsets.insert(key, moved);
        }
        Ok(offsets)
    }
}

/// Moves the committed offsets by a number of records.
fn shifted(
    partitions: Vec<(Str, i32)>,
    committed: &Partitions<GroupOffset>,
    by: i64,
) -> Result<Offsets, Error> {
    let shift = |key: (Str, i32)| match committed.get(&key) {
        Some(current) => Ok((key, current.offset.saturating_add(by))),
        None => Err(Error::Usage(Refused(format!(
            "Cannot shift offset for partition {}-{} since there is no current committed offset",
            key.0, key.1
        )))),
    };
    partitions.into_iter().map(shift).collect()
}
