//! Consent to work that may be done, from a person's answer until the run that uses it.
//!
//! Five invoices are possibly done, and a person repairs them all. If that repair stops after the first, the other four are
//! possibly done again, and the next repair asks about them.
//!
//! - CONSENT-1: an answered doubt is kept while a run for its time is still to come. An attempt uses it up. Otherwise it opens again.

use std::collections::BTreeMap;

use super::{Coverage, Doubt, Window, WorkSign, cut_out};
use crate::data::repair::joined;

impl Coverage {
    /// The parts of the open doubts that lie inside some windows.
    pub(crate) fn doubts_inside(&self, windows: &[Window]) -> BTreeMap<Window, Doubt> {
        let open = self.doubts.iter().filter(|(_, doubt)| doubt.is_open);
        let parts = open.flat_map(|(doubted, doubt)| {
            windows.iter().filter(|it| doubted.shares_work(**it)).map(|it| (doubted.within(*it), *doubt))
        });
        parts.collect()
    }

    /// The restored time inside some windows, as doubts. A person's word on it is consent, too.
    pub(crate) fn restored_inside(&self, windows: &[Window]) -> BTreeMap<Window, Doubt> {
        let parts =
            self.restored.iter().flat_map(|periods| windows.iter().map(|it| periods.window().within(*it)));
        let doubt = Doubt { key: None, is_open: true, sign: WorkSign::Restored };
        joined(parts).into_iter().map(|part| (part, doubt)).collect()
    }

    /// Forgets the consent to the work of a window, and gives the doubts that it had answered.
    pub(crate) fn take_consent(&mut self, window: Window) -> Vec<(Window, Doubt)> {
        let touched: Vec<_> = self.agreed.extract_if(.., |agreed, _| agreed.shares_work(window)).collect();
        for (agreed, doubt) in &touched {
            let mut rests = vec![*agreed];
            cut_out(&mut rests, window);
            self.agreed.extend(rests.into_iter().filter(|it| !it.is_empty()).map(|rest| (rest, *doubt)));
        }
        touched.into_iter().map(|(agreed, doubt)| (agreed.within(window), doubt)).collect()
    }

    /// Takes back the consent to the work of a window.
    pub(crate) fn withdraw_consent(&mut self, window: Window) {
        self.take_consent(window).into_iter().for_each(|(part, doubt)| self.reopen_doubt(part, doubt));
    }
}
