//! The results of the queries, computed from the events with plain maps.

use std::collections::{BTreeMap, HashMap, HashSet};

use nexmark::event::{Auction, Bid, Event, Person};

use crate::check::{Digest, row_hash};

const WINDOW_MS: u64 = 10_000;
const HOP_MS: u64 = 2_000;

#[derive(Default)]
pub(crate) struct Expected {
    digests: BTreeMap<&'static str, Digest>,
    persons: HashMap<usize, Person>,
    auctions: HashMap<usize, Auction>,
    /// Without their texts, except for `extra`.
    bids: Vec<Bid>,
}

/// Adds a row, whose columns are in the order of [`crate::check::columns`].
macro_rules! row {
    ($digests:expr, $query:literal, $($column:expr),*) => {
        $digests.entry($query).or_default().add(row_hash([$($column.to_string()),*]))
    };
}

impl Expected {
    pub(crate) fn add(&mut self, event: Event) {
        match event {
            Event::Person(person) => drop(self.persons.insert(person.id, person)),
            Event::Auction(auction) => drop(self.auctions.insert(auction.id, auction)),
            Event::Bid(bid) => {
                let Bid { auction, bidder, price, date_time, extra, .. } = &bid;
                row!(self.digests, "q0", auction, bidder, price, date_time, extra);
                row!(self.digests, "q1", auction, bidder, price * 908 / 1_000, date_time, extra);
                if auction % 123 == 0 {
                    row!(self.digests, "q2", auction, price);
                }
                self.bids.push(Bid { channel: String::new(), url: String::new(), ..bid });
            }
        }
    }

    pub(crate) fn results(mut self) -> BTreeMap<&'static str, Digest> {
        self.join_persons();
        self.join_bids();
        self.count_windows();
        self.digests
    }

    fn join_persons(&mut self) {
        let mut new_sellers = HashSet::new();
        for auction in self.auctions.values() {
            let Some(seller) = self.persons.get(&auction.seller) else { continue };
            if auction.category == 10 && ["or", "id", "ca"].contains(&&*seller.state) {
                row!(self.digests, "q3", seller.name, seller.city, seller.state, auction.id);
            }
            let window = seller.date_time / WINDOW_MS;
            if window == auction.date_time / WINDOW_MS && new_sellers.insert(seller.id) {
                row!(self.digests, "q8", seller.id, seller.name, window * WINDOW_MS);
            }
        }
    }

    fn join_bids(&mut self) {
        let mut winning: HashMap<(usize, usize), usize> = HashMap::new();
        for bid in &self.bids {
            let Some(it) = self.auctions.get(&bid.auction) else { continue };
            if (it.date_time..=it.expires).contains(&bid.date_time) {
                let price = winning.entry((it.category, it.id)).or_default();
                *price = bid.price.max(*price);
            }
            if it.category == 10 {
                let Bid { auction, bidder, price, date_time, extra, .. } = bid;
                let Auction { item_name, description, seller, .. } = it;
                row!(
                    self.digests,
                    "q20",
                    auction,
                    bidder,
                    price,
                    date_time,
                    extra,
                    item_name,
                    description,
                    seller
                );
            }
        }
        let mut categories: HashMap<usize, (usize, usize)> = HashMap::new();
        for ((category, _), price) in winning {
            let (sum, count) = categories.entry(category).or_default();
            (*sum, *count) = (*sum + price, *count + 1);
        }
        for (category, (sum, count)) in categories {
            row!(self.digests, "q4", category, sum / count);
        }
    }

    fn count_windows(&mut self) {
        let mut counts: HashMap<(u64, usize), usize> = HashMap::new();
        let mut highest: HashMap<u64, (usize, usize, usize)> = HashMap::new();
        for bid in &self.bids {
            for hop in 0..WINDOW_MS / HOP_MS {
                let start = (bid.date_time / HOP_MS - hop) * HOP_MS;
                *counts.entry((start, bid.auction)).or_default() += 1;
            }
            let best = highest.entry(bid.date_time / WINDOW_MS * WINDOW_MS).or_default();
            *best = (bid.price, bid.auction, bid.bidder).max(*best);
        }
        let mut hottest: HashMap<u64, (usize, usize)> = HashMap::new();
        for ((start, auction), count) in counts {
            let best = hottest.entry(start).or_default();
            *best = (count, auction).max(*best);
        }
        for (start, (count, auction)) in hottest {
            row!(self.digests, "q5", start, count, auction);
        }
        for (start, (price, auction, bidder)) in highest {
            row!(self.digests, "q7", start, price, auction, bidder);
        }
    }
}
