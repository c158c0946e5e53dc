//! The operator's requests about one topic.

use client_core::{Admin, ConfigChange, Error, Partitions, TOPIC_RESOURCE, Undone};
use env::Random;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str, Uuid};

use crate::cluster::REPLICAS;
use crate::cluster::replicas::assigned;
use crate::plan::{TopicPlan, one_of};
use crate::workload::offsets::list_offset;

pub(super) struct Topic<'a> {
    pub(super) plan: &'a TopicPlan,
    admin: Admin,
    name: Str,
    id: Uuid,
}

impl<'a> Topic<'a> {
    pub(super) async fn find(plan: &'a TopicPlan, admin: Admin) -> Result<Self, Error> {
        let name = Str::copy_from(&plan.name);
        let metadata = admin.cluster().metadata(Some(std::slice::from_ref(&name))).await?;
        Ok(Self { plan, admin, name, id: metadata.topics[0].topic_id })
    }

    pub(super) fn each<T: Clone>(&self, value: &T) -> Partitions<T> {
        let mut all = Partitions::new();
        all.extend((0..self.plan.partitions).map(|it| ((self.name.clone(), it), value.clone())));
        all
    }

    pub(super) async fn delete(&self) -> Result<(), Error> {
        let results = self.admin.delete_topics(std::slice::from_ref(&self.name)).await?;
        results.into_iter().try_for_each(|it| it.1)
    }

    /// Deletes a third, a half or all of the records that each partition still has.
    pub(super) async fn delete_records(&self, random: &Random) -> Result<(), Error> {
        let mut before = self.each(&0_i64);
        for (key, offset) in &mut before {
            let start = self.offset(key.1, EARLIEST).await?;
            let end = self.offset(key.1, LATEST).await?;
            *offset = start + (end - start) / one_of(random, &[1_i64, 2, 3]);
        }
        let results = self.admin.trim_records(before).await?;
        results.into_values().try_for_each(|result| result.map(drop))
    }

    pub(super) async fn set_retention(&self, change: ConfigChange) -> Result<(), Error> {
        let changes = vec![(Str::from("retention.ms"), change)];
        self.admin.alter_configs(TOPIC_RESOURCE, &self.name, changes).await
    }

    pub(super) async fn restore_records(&self, undone: Undone) -> Result<(), Error> {
        self.admin.replan_and_restore_records(Some(self.name.as_str()), undone, &[]).await
    }

    /// Undoes all kinds of mistakes. Returns whether the topic is complete.
    pub(super) async fn undo(&self) -> Result<bool, Error> {
        match self.admin.restore_topic(self.id, &self.name, false).await {
            // If it was deleted nevertheless, the next step fails.
            Ok(()) | Err(Error::Refused { code: ErrorCode::UnknownTopicId, .. }) => {}
            Err(error) => return Err(error),
        }
        self.set_retention(ConfigChange::Delete).await?;
        self.restore_records(Undone::All).await?;
        Ok(!self.is_truncated().await?)
    }

    pub(super) async fn is_truncated(&self) -> Result<bool, Error> {
        for index in 0..self.plan.partitions {
            if self.offset(index, EARLIEST).await? > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes a replica of each partition, and adds one on any of `nodes` that has none then. Does
    /// not wait for it.
    pub(super) async fn replace_replica(&self, nodes: usize, random: &Random) -> Result<(), Error> {
        let mut targets = self.replicas().await?;
        for replicas in targets.values_mut() {
            let first = random.below(replicas.len() as u64) as usize;
            replicas.rotate_left(first);
            replicas.truncate(REPLICAS - 1);
        }
        self.reassign(&targets).await?;
        fill_up(&mut targets, nodes, random);
        self.reassign(&targets).await
    }

    /// Completes a replacement whose second request has failed.
    pub(super) async fn restore_replication_factor(
        &self,
        nodes: usize,
        random: &Random,
    ) -> Result<(), Error> {
        let mut targets = self.replicas().await?;
        fill_up(&mut targets, nodes, random);
        self.reassign(&targets).await
    }

    /// The replicas of each partition. During a reassignment, those of its target come first.
    async fn replicas(&self) -> Result<Partitions<Vec<i32>>, Error> {
        let mut all = self.each(&Vec::new());
        for (key, replicas) in &mut all {
            *replicas = assigned(self.admin.cluster(), &(self.plan.name.clone(), key.1)).await?;
            replicas.truncate(REPLICAS);
        }
        Ok(all)
    }

    async fn reassign(&self, targets: &Partitions<Vec<i32>>) -> Result<(), Error> {
        let targets = targets.iter().map(|(key, ids)| (key.clone(), Some(ids.clone()))).collect();
        let results = self.admin.alter_partition_reassignments(targets, true).await?;
        results.into_values().collect()
    }

    async fn offset(&self, index: i32, which: i64) -> Result<i64, Error> {
        let cluster = self.admin.cluster();
        let partition = (self.plan.name.clone(), index);
        // A new leader rejects the request until its followers have fetched.
        cluster.retrying(|| list_offset(cluster, &partition, which)).await
    }
}

fn fill_up(targets: &mut Partitions<Vec<i32>>, nodes: usize, random: &Random) {
    for replicas in targets.values_mut() {
        while replicas.len() < REPLICAS {
            let others = Vec::from_iter((1..=nodes as i32).filter(|id| !replicas.contains(id)));
            replicas.push(one_of(random, &others));
        }
    }
}
