//! The suite of the first release of a shop.

mod shop;

use std::process::ExitCode;

use serde::{Deserialize, Serialize};

const RELEASE: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
enum Order {
    Buy { tickets: u32 },
}

#[derive(Debug, Serialize, Deserialize)]
struct Payment {
    amount: u32,
}

impl shop::Request for Order {
    fn of(tickets: u32) -> Self {
        Self::Buy { tickets }
    }

    fn number(&self) -> u32 {
        let Self::Buy { tickets } = self;
        *tickets
    }
}

impl shop::Request for Payment {
    fn of(amount: u32) -> Self {
        Self { amount }
    }

    fn number(&self) -> u32 {
        self.amount
    }
}

fn main() -> ExitCode {
    regatta_harness::suite(shop::SCENARIOS, shop::behaviours::<Order, Payment>())
}
