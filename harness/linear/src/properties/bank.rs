//! A bank: transfers between its accounts keep the total.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use super::Property;
use crate::anomaly::{Anomalies, Anomaly};
use crate::check::Verdict;
use crate::history::History;
use crate::models::Reply;
use crate::violation::short;

/// Accounts with names of the type `A`. In each read, the balances have the same total, and none is negative.
///
/// By default the first read decides the total. Reads may be stale. A transfer that is lost or repeated as a whole keeps the
/// total: a [`Set`](crate::Set) or a [`Counter`](crate::Counter) finds that.
#[derive(Debug, Clone)]
pub struct Bank<A> {
    total: Option<i64>,
    allows_overdraft: bool,
    accounts: PhantomData<fn(A)>,
}

/// An operation on a [`Bank`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BankInput<A> {
    /// Answered by [`Reply::Done`].
    Transfer {
        /// The account that pays.
        from: A,
        /// The account that is paid.
        to: A,
        /// How much.
        amount: i64,
    },
    /// Answered by [`Reply::Value`] with the balance of each account.
    Read,
}

impl<A: Debug> Bank<A> {
    /// A bank whose balances add up to `total`.
    #[must_use]
    pub fn new(total: i64) -> Self {
        Self { total: Some(total), ..Self::default() }
    }

    /// Sets whether a balance may be negative.
    #[must_use]
    pub const fn overdraft(mut self, is_allowed: bool) -> Self {
        self.allows_overdraft = is_allowed;
        self
    }

    /// The verdict depends only on the answers, so a file may write its transfers in any form.
    pub(crate) fn judge_answers<I>(&self, history: &History<I, Reply<BTreeMap<A, i64>>>) -> Verdict {
        let no_accounts = BTreeMap::new();
        let mut total = self.total.map(i128::from);
        let source = if total.is_some() { "" } else { " as in the first read" };
        let mut found = Anomalies::default();
        let mut has_transferred = false;
        let mut could_differ = false;

        for (index, answer) in history.in_order() {
            let balances = match answer {
                Some(Reply::Value(balances)) => balances,
                Some(Reply::Empty) => &no_accounts,
                other => {
                    has_transferred |= matches!(other, Some(Reply::Done));
                    continue;
                }
            };
            could_differ |=
                self.total.is_some() || total.is_some() && has_transferred && !balances.is_empty();

            let who = || history.operations[index].who();
            let sum: i128 = balances.values().copied().map(i128::from).sum();
            let total = *total.get_or_insert(sum);
            if sum != total {
                found.add(Anomaly::WrongTotal, || {
                    format!("{} read a total of {sum}, not {total}{source}: {}", who(), short(balances))
                });
            }
            for (account, balance) in balances.iter().filter(|(_, it)| **it < 0 && !self.allows_overdraft) {
                found.add(Anomaly::Overdrawn, || {
                    format!("{} read {balance} in the account {}", who(), short(account))
                });
            }
        }
        let if_none = "no read after a confirmed transfer had a total to compare with; \
                       read the accounts at the end, and state the total";
        found.verdict(history, could_differ, if_none)
    }
}

impl<A> Default for Bank<A> {
    fn default() -> Self {
        Self { total: None, allows_overdraft: false, accounts: PhantomData }
    }
}

impl<A: Debug> Property for Bank<A> {
    type Input = BankInput<A>;
    type Output = Reply<BTreeMap<A, i64>>;

    fn judge(&self, history: &History<Self::Input, Self::Output>) -> Verdict {
        self.judge_answers(history)
    }
}
