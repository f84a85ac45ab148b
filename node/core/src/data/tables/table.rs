//! Records by handle.
//!
//! Handles are counted up. Records of 64 neighbouring handles share a page, and 64 neighbouring pages a
//! group, so that the records of a batch lie together. Groups lie in order, the newer ones without a gap: the
//! place of a group follows from its number. Pages and groups keep no room for missing records. A group that
//! comes or goes among others moves those behind it, 40 bytes each, once in 4096 records.

use std::marker::PhantomData;
use std::ops::{Bound, Index, Range, RangeBounds};

use crate::data::ids::{RunId, ScheduleId};

/// Number of places of a page: one for each bit of [`Page::present`].
const SPAN: u64 = 64;
/// The last place of a page.
const LAST: u32 = 63;
/// Number of items from which on a page without a gap gets room for all its places, because the other ones
/// are on their way. Growing step by step would copy the items four times, each time into new memory.
const DENSE_MIN: usize = 4;

/// A number that names a record.
pub(crate) trait Handle: Copy + Ord {
    fn number(self) -> u64;
    fn of_number(number: u64) -> Self;
}

impl Handle for RunId {
    fn number(self) -> u64 {
        self.0
    }
    fn of_number(number: u64) -> Self {
        Self(number)
    }
}

impl Handle for ScheduleId {
    fn number(self) -> u64 {
        self.0
    }
    fn of_number(number: u64) -> Self {
        Self(number)
    }
}

/// The sequence of an answer, or the number of a page of rows that are over.
impl Handle for u64 {
    fn number(self) -> u64 {
        self
    }
    fn of_number(number: u64) -> Self {
        number
    }
}

/// The first and the last number of a range of handles, or `None` if the range is empty.
pub(crate) fn ends_of<H: Handle>(handles: &impl RangeBounds<H>) -> Option<(u64, u64)> {
    let first = match handles.start_bound() {
        Bound::Included(handle) => Some(handle.number()),
        Bound::Excluded(handle) => handle.number().checked_add(1),
        Bound::Unbounded => Some(0),
    };
    let last = match handles.end_bound() {
        Bound::Included(handle) => Some(handle.number()),
        Bound::Excluded(handle) => handle.number().checked_sub(1),
        Bound::Unbounded => Some(u64::MAX),
    };
    first.zip(last).filter(|(first, last)| first <= last)
}

/// A map from handles to records, in order of handle.
#[derive(Clone)]
pub(crate) struct Table<H, T> {
    /// Groups with their numbers, in order.
    groups: Vec<(u64, Page<Page<T>>)>,
    len: usize,
    handles: PhantomData<H>,
}

/// Up to 64 items, each in its place.
#[derive(Clone)]
struct Page<T> {
    /// Bit n: there is an item in the n-th place.
    present: u64,
    /// The items, in order.
    items: Vec<T>,
}

impl<T> Page<T> {
    const fn new() -> Self {
        Self { present: 0, items: Vec::new() }
    }

    /// The index of the item of a place, or the one that it would get.
    #[inline]
    fn index(&self, place: u32) -> usize {
        let before = (1 << place) - 1;
        // There is seldom a gap, and looking for one is faster than counting bits.
        if self.present & before == before {
            return place as usize;
        }
        (self.present & before).count_ones() as usize
    }

    #[inline]
    fn holds(&self, place: u32) -> bool {
        self.present & (1 << place) != 0
    }

    /// The index of the item of a place, if there is one. A run looks up some fifty records on its way.
    #[inline]
    fn find(&self, place: u32) -> Option<usize> {
        // The shift leaves the gaps up to this place.
        let has_no_gap = !self.present << (LAST - place) == 0;
        if has_no_gap { Some(place as usize) } else { self.find_behind_gap(place) }
    }

    #[cold]
    fn find_behind_gap(&self, place: u32) -> Option<usize> {
        self.holds(place).then(|| self.index(place))
    }

    #[inline]
    fn get(&self, place: u32) -> Option<&T> {
        self.items.get(self.find(place)?)
    }

    #[inline]
    fn get_mut(&mut self, place: u32) -> Option<&mut T> {
        let index = self.find(place)?;
        self.items.get_mut(index)
    }

    fn get_or_insert_with(&mut self, place: u32, item: impl FnOnce() -> T) -> &mut T {
        let index = self.index(place);
        if !self.holds(place) {
            self.put(place, index, item());
        }
        &mut self.items[index]
    }

    fn insert(&mut self, place: u32, item: T) -> Option<T> {
        let index = self.index(place);
        if self.holds(place) {
            return Some(std::mem::replace(&mut self.items[index], item));
        }
        self.put(place, index, item);
        None
    }

    /// Puts an item into a free place.
    fn put(&mut self, place: u32, index: usize, item: T) {
        let len = self.items.len();
        let is_dense = place as usize == len && self.present.trailing_ones() as usize == len;
        if is_dense && len >= DENSE_MIN && len == self.items.capacity() {
            self.items.reserve_exact(SPAN as usize - len);
        }
        self.items.insert(index, item);
        self.present |= 1 << place;
    }

    fn remove(&mut self, place: u32) -> Option<T> {
        if !self.holds(place) {
            return None;
        }
        let item = self.items.remove(self.index(place));
        self.present &= !(1 << place);
        self.shrink();
        Some(item)
    }

    /// Takes out the items of the places from `first` to `last`.
    fn take(&mut self, first: u32, last: u32) -> Vec<T> {
        let within = places(first, last);
        let (from, count) = (self.index(first), (self.present & within).count_ones() as usize);
        let taken = self.items.drain(from..from + count).collect();
        self.present &= !within;
        self.shrink();
        taken
    }

    fn shrink(&mut self) {
        if self.items.len() * 4 <= self.items.capacity() {
            self.items.shrink_to(self.items.len() * 2);
        }
    }

    fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The items of the places from `first` to `last`.
    fn range(&self, first: u32, last: u32) -> PageItems<'_, T> {
        let present = self.present & places(first, last);
        let (from, count) = (self.index(first), present.count_ones() as usize);
        PageItems { present, items: self.items[from..from + count].iter() }
    }
}

/// The bits of the places from `first` to `last`.
fn places(first: u32, last: u32) -> u64 {
    (u64::MAX << first) & (u64::MAX >> (LAST - last))
}

/// Items of a page with their places.
struct PageItems<'a, T> {
    /// Places of the items that are left.
    present: u64,
    items: std::slice::Iter<'a, T>,
}

impl<'a, T> Iterator for PageItems<'a, T> {
    type Item = (u32, &'a T);

    fn next(&mut self) -> Option<Self::Item> {
        let item = self.items.next()?;
        let place = self.present.trailing_zeros();
        self.present &= !(1 << place);
        Some((place, item))
    }
}

impl<T> DoubleEndedIterator for PageItems<'_, T> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let item = self.items.next_back()?;
        let place = LAST - self.present.leading_zeros();
        self.present &= !(1 << place);
        Some((place, item))
    }
}

/// The place of a record.
#[derive(Clone, Copy)]
struct Place {
    group: u64,
    /// Place of the page in its group.
    page: u32,
    /// Place of the record in its page.
    record: u32,
}

impl Place {
    #[inline]
    fn of(number: u64) -> Self {
        let place = |number: u64| u32::try_from(number % SPAN).expect("it is below 64");
        Self { group: number / (SPAN * SPAN), page: place(number / SPAN), record: place(number) }
    }
}

/// The number of the record at these places.
fn number_of(group: u64, page: u32, record: u32) -> u64 {
    (group * SPAN + u64::from(page)) * SPAN + u64::from(record)
}

impl<H, T> Default for Table<H, T> {
    fn default() -> Self {
        Self { groups: Vec::new(), len: 0, handles: PhantomData }
    }
}

impl<H: Handle, T> Table<H, T> {
    /// The index of a group, or as an error the one that it would get.
    #[inline]
    fn index(&self, group: u64) -> Result<usize, usize> {
        let Some((last, _)) = self.groups.last() else { return Err(0) };
        // Guess that there is no gap behind the group. New records are asked for most, and gaps are among old
        // ones. A guess below the first group or behind the last wraps around and finds none.
        let guess = (self.groups.len() as u64).wrapping_add(group).wrapping_sub(*last).wrapping_sub(1);
        match usize::try_from(guess).ok().and_then(|guess| Some((guess, self.groups.get(guess)?.0))) {
            Some((guess, number)) if number == group => Ok(guess),
            _ => self.search(group),
        }
    }

    /// Finds a group among gaps. It stays out of line, so that each look-up is short.
    #[cold]
    fn search(&self, group: u64) -> Result<usize, usize> {
        self.groups.binary_search_by_key(&group, |(number, _)| *number)
    }

    /// It is always inlined, so that the compiler can drop repeated look-ups of one record.
    #[inline(always)]
    pub(crate) fn get(&self, handle: &H) -> Option<&T> {
        let place = Place::of(handle.number());
        let index = self.index(place.group).ok()?;
        self.groups[index].1.get(place.page)?.get(place.record)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, handle: &H) -> Option<&mut T> {
        let place = Place::of(handle.number());
        let index = self.index(place.group).ok()?;
        self.groups[index].1.get_mut(place.page)?.get_mut(place.record)
    }

    pub(crate) fn contains_key(&self, handle: &H) -> bool {
        self.get(handle).is_some()
    }

    /// Adds a record. Gives the one that was there before.
    pub(crate) fn insert(&mut self, handle: H, record: T) -> Option<T> {
        let place = Place::of(handle.number());
        let index = self.index(place.group).unwrap_or_else(|index| {
            self.groups.insert(index, (place.group, Page::new()));
            index
        });
        let group = &mut self.groups[index].1;
        let former = group.get_or_insert_with(place.page, Page::new).insert(place.record, record);
        self.len += usize::from(former.is_none());
        former
    }

    /// Takes a record out.
    pub(crate) fn remove(&mut self, handle: &H) -> Option<T> {
        let place = Place::of(handle.number());
        let index = self.index(place.group).ok()?;
        let group = &mut self.groups[index].1;
        let page = group.get_mut(place.page)?;
        let record = page.remove(place.record)?;
        self.len -= 1;
        self.drop_empty(index, place);
        Some(record)
    }

    /// Takes out the records of a range of handles that share a page.
    pub(crate) fn take(&mut self, handles: Range<H>) -> Vec<T> {
        let (first, last) = (handles.start.number(), handles.end.number() - 1);
        assert_eq!(first / SPAN, last / SPAN, "they share a page");
        let (place, last) = (Place::of(first), Place::of(last));
        let Ok(index) = self.index(place.group) else { return Vec::new() };
        let Some(page) = self.groups[index].1.get_mut(place.page) else { return Vec::new() };
        let taken = page.take(place.record, last.record);
        self.len -= taken.len();
        self.drop_empty(index, place);
        taken
    }

    /// Drops the page of a place, and its group, if nothing is left in them.
    fn drop_empty(&mut self, index: usize, place: Place) {
        let group = &mut self.groups[index].1;
        if group.get(place.page).is_some_and(Page::is_empty) {
            group.remove(place.page);
            if group.is_empty() {
                self.groups.remove(index);
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The greatest handle. It costs far less than an iterator.
    pub(crate) fn last_key(&self) -> Option<H> {
        let (group, pages) = self.groups.last()?;
        let records = pages.items.last()?;
        Some(H::of_number(number_of(*group, pages.present.ilog2(), records.present.ilog2())))
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (H, &T)> {
        self.range(..)
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = H> {
        self.iter().map(|(handle, _)| handle)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let pages = self.groups.iter_mut().flat_map(|(_, group)| group.items.iter_mut());
        pages.flat_map(|page| page.items.iter_mut())
    }

    /// Records of a range of handles. Costs one look-up and the records found.
    pub(crate) fn range(&self, handles: impl RangeBounds<H>) -> impl DoubleEndedIterator<Item = (H, &T)> {
        let found = ends_of(&handles).map(|(first, last)| {
            let (first, last) = (Place::of(first), Place::of(last));
            let from = self.index(first.group).unwrap_or_else(|index| index);
            let to = self.index(last.group).map_or_else(|index| index, |index| index + 1);
            let pages = self.groups[from..to].iter().flat_map(move |&(group, ref pages)| {
                let from = if group == first.group { first.page } else { 0 };
                let to = if group == last.group { last.page } else { LAST };
                pages.range(from, to).map(move |(page, records)| (group, page, records))
            });
            pages.flat_map(move |(group, page, records)| {
                let from = if (group, page) == (first.group, first.page) { first.record } else { 0 };
                let to = if (group, page) == (last.group, last.page) { last.record } else { LAST };
                records
                    .range(from, to)
                    .map(move |(record, item)| (H::of_number(number_of(group, page, record)), item))
            })
        });
        found.into_iter().flatten()
    }
}

impl<H: Handle, T> Index<&H> for Table<H, T> {
    type Output = T;

    #[inline]
    fn index(&self, handle: &H) -> &T {
        self.get(handle).expect("callers index records that exist")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Handles in some neighbouring pages, and at both ends of groups.
    fn handle() -> impl Strategy<Value = u64> {
        prop_oneof![0..300u64, 4090..4100u64, 8_100..8_300u64, u64::MAX - 2..=u64::MAX]
    }

    proptest! {
        /// Any sequence of changes has the same effect as on a map.
        #[test]
        fn it_is_a_map(steps in prop::collection::vec((0..5u8, handle(), any::<u8>()), 0..200), ends in (handle(), handle())) {
            let (mut table, mut map) = (Table::<RunId, u8>::default(), BTreeMap::new());
            for (step, id, record) in steps {
                let id = RunId(id);
                match step {
                    0..=2 => prop_assert_eq!(table.insert(id, record), map.insert(id, record)),
                    3 => prop_assert_eq!(table.remove(&id), map.remove(&id)),
                    _ => {
                        let eighth = RunId(id.0 / 8 * 8)..RunId((id.0 / 8 * 8).saturating_add(8));
                        let there: Vec<_> = map.range(eighth.clone()).map(|(id, _)| *id).collect();
                        let taken: Vec<_> = there.iter().filter_map(|id| map.remove(id)).collect();
                        prop_assert_eq!(table.take(eighth), taken);
                    }
                }
                prop_assert_eq!(table.get(&id), map.get(&id));
                prop_assert_eq!(table.get_mut(&id), map.get_mut(&id));
                prop_assert_eq!(table.len(), map.len());
                prop_assert_eq!(table.last_key(), map.keys().next_back().copied());
            }
            let owned = |(id, record): (RunId, &u8)| (id, *record);
            let of_map = |(id, record): (&RunId, &u8)| (*id, *record);
            prop_assert!(table.iter().map(owned).eq(map.iter().map(of_map)));
            prop_assert!(table.keys().eq(map.keys().copied()));
            let (from, to) = (RunId(ends.0.min(ends.1)), RunId(ends.0.max(ends.1)));
            prop_assert!(table.range(from..to).map(owned).eq(map.range(from..to).map(of_map)));
            prop_assert!(table.range(from..=to).map(owned).eq(map.range(from..=to).map(of_map)));
            prop_assert!(table.range(..to).rev().map(owned).eq(map.range(..to).rev().map(of_map)));
            prop_assert!(table.range(from..).map(owned).eq(map.range(from..).map(of_map)));
            prop_assert!(table.range(from..).rev().map(owned).eq(map.range(from..).rev().map(of_map)));
            if from < to {
                let behind = (Bound::Excluded(from), Bound::Included(to));
                prop_assert!(table.range(behind).map(owned).eq(map.range(behind).map(of_map)));
                prop_assert!(table.range((Bound::Included(to), Bound::Excluded(from))).next().is_none());
            }
        }
    }

    #[test]
    fn what_is_left_of_a_page_costs_what_it_holds() {
        let mut table = Table::default();
        for number in 0..SPAN {
            table.insert(RunId(number), [0u8; 192]);
        }
        for number in 1..SPAN {
            table.remove(&RunId(number));
        }
        let group = &table.groups.first().expect("one record is left").1;
        let page = group.get(0).expect("it is in the first page");
        assert!(page.items.capacity() <= 4, "{} places for one record", page.items.capacity());
        table.remove(&RunId(0));
        assert!(table.groups.is_empty());
    }

    #[test]
    fn a_page_without_a_gap_has_room_for_its_neighbours() {
        let capacity = |places: [u32; 5]| {
            let mut page = Page::new();
            for place in places {
                page.insert(place, [0u8; 192]);
            }
            page.items.capacity()
        };
        assert_eq!(capacity([0, 1, 2, 3, 4]), SPAN as usize);
        for gap in [[0, 1, 2, 3, 40], [1, 2, 3, 4, 5]] {
            assert!(capacity(gap) < SPAN as usize, "{gap:?}");
        }
    }
}
