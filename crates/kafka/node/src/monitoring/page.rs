//! A page of metrics on its way to who asked for it.

use bytes::Bytes;
use jmx_exporter::Scrape;
use metrics::{Metric, Text};
use tokio::sync::mpsc;

use super::jmx::Rules;
use super::names::VisibleNames;

/// Bytes that are sent together. Writing as much takes well below a millisecond, after which others
/// of the thread have their turn.
const PIECE: usize = 64 * 1024;

pub(crate) struct Page {
    pub(crate) text: Text,
    sender: mpsc::Sender<Bytes>,
    /// `None` for all.
    names: Option<VisibleNames>,
    rules: Option<Rules>,
    exported: Scrape,
}

impl Page {
    pub(crate) fn new(
        sender: mpsc::Sender<Bytes>,
        names: Option<VisibleNames>,
        rules: Option<Rules>,
    ) -> Self {
        let text = if rules.is_some() { Text::with_statistics() } else { Text::default() };
        Self { text, sender, names, rules, exported: Scrape::default() }
    }

    /// Sends what is written once it is worth it.
    pub(crate) async fn breathe(&mut self) {
        if self.text.len() >= PIECE {
            self.send(false).await;
        }
    }

    /// Sends what is left.
    pub(crate) async fn finish(mut self) {
        self.send(true).await;
    }

    async fn send(&mut self, is_last: bool) {
        let lines = self.text.take();
        let mut piece = match &self.names {
            Some(names) => names.filter(&lines),
            None => lines,
        };
        // After the filter, since a rule can put a name anywhere.
        if let Some(rules) = &self.rules {
            piece = Box::pin(rules.apply(piece, &mut self.exported, is_last)).await;
        }
        if piece.is_empty() {
            return tokio::task::yield_now().await;
        }
        // Without a receiver the connection is gone, and with it soon this page.
        let _ = self.sender.send(Bytes::from(piece)).await;
    }

    /// Writes a metric of many things, whose labels and value `sample` tells; none if the thing has
    /// no such value.
    pub(crate) async fn each<T, const N: usize>(
        &mut self,
        metric: &'static Metric<N>,
        things: &[T],
        sample: impl for<'a> Fn(&'a T) -> Option<([&'a str; N], metrics::Value)>,
    ) {
        let mut begun = false;
        for some in things.chunks(256) {
            let mut family = if begun { self.text.more(metric) } else { self.text.family(metric) };
            for thing in some {
                if let Some((labels, value)) = sample(thing) {
                    family.sample(labels, value);
                    begun = true;
                }
            }
            self.breathe().await;
        }
    }
}
