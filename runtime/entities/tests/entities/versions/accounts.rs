//! Three releases of an account. The second adds `tips` to its state, its request, its message and its event. The third uses them.

use serde::{Deserialize, Serialize};

/// What a test pays, or finds in an account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Sums {
    pub(super) cents: u32,
    pub(super) tips: u32,
}

/// All that the releases have in common. Each has its own `Account` and `Amount`.
macro_rules! handlers_of_account {
    () => {
        use std::time::Duration;

        use regatta_entities::Projection;
        use regatta_entities::store::Sql;
        use regatta_entities::typed::*;
        use serde::{Deserialize, Serialize};

        use super::Sums;

        pub(crate) fn service() -> Service {
            Service::new().projection::<Totals>()
        }

        /// Pays with the types of this release.
        pub(crate) async fn pay(client: &Client, from: &str, to: &str, sums: Sums) -> Result<(), String> {
            let pay = Pay { to: to.to_owned(), amount: Amount::of(sums) };
            client.call(Account::at(from), pay).await.map_err(|error| error.to_string())
        }

        /// What an account has received.
        pub(crate) async fn show(client: &Client, key: &str) -> Result<Sums, String> {
            client.call(Account::at(key), Show).await.map_err(|error| error.to_string())
        }

        handlers! {
            Account {
                views { Show = "show" }
                calls { Pay = "pay" }
                messages { Amount = "credit" }
                timers { Tick = "tick" }
            }
        }

        #[derive(Serialize, Deserialize)]
        struct Show;

        impl View<Show> for Account {
            type Reply = Sums;

            fn view(&self, _: Show) -> Sums {
                self.sums()
            }
        }

        #[derive(Serialize, Deserialize)]
        struct Pay {
            to: String,
            amount: Amount,
        }

        impl Handle<Pay> for Account {
            type Reply = ();
            type Error = Never;

            async fn handle(&mut self, pay: Pay, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
                ctx.send(Self::at(&pay.to), pay.amount);
                Ok(())
            }
        }

        impl OnMessage<Amount> for Account {
            async fn on_message(&mut self, amount: Amount, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
                self.add(&amount);
                ctx.emit(amount);
                ctx.set_timer(Duration::from_millis(100), Tick);
                Ok(())
            }
        }

        /// Has the state written without a request.
        #[derive(Serialize, Deserialize)]
        struct Tick;

        impl OnTimer<Tick> for Account {
            async fn on_timer(&mut self, _: Tick, _: &mut Context<'_, Self>) -> Result<(), Failure> {
                Ok(())
            }
        }

        pub(crate) struct Totals;

        impl Projection for Totals {
            const NAME: &str = "totals";
            const VERSION: u32 = <Account as Durable>::VERSION;
            const TABLES: &[&str] = &["totals"];
            type Entity = Account;

            fn reset() -> Vec<Sql> {
                vec![Sql::new("CREATE TABLE {totals} (owner text PRIMARY KEY, cents bigint, tips bigint)")]
            }

            fn state(owner: &str, account: Account) -> Vec<Sql> {
                Self::event(owner, Amount::of(account.sums()))
            }

            fn event(owner: &str, amount: Amount) -> Vec<Sql> {
                let mut account = Account::default();
                account.add(&amount);
                let add = "INSERT INTO {totals} VALUES ($1, $2, $3)
                           ON CONFLICT (owner) DO UPDATE SET cents = {totals}.cents + $2, tips = {totals}.tips + $3";
                vec![Sql::new(add).bind(owner).bind(account.sums().cents).bind(account.sums().tips)]
            }
        }
    };
}

/// The same for the releases that have the new field.
macro_rules! account_with_tips {
    () => {
        handlers_of_account!();

        #[derive(Default, Serialize, Deserialize)]
        pub(crate) struct Account {
            cents: u32,
            #[serde(default)]
            tips: u32,
        }

        #[derive(Serialize, Deserialize)]
        pub(crate) struct Amount {
            pub(crate) cents: u32,
            #[serde(default)]
            pub(crate) tips: u32,
        }

        impl Account {
            const fn add(&mut self, amount: &Amount) {
                self.cents += amount.cents;
                self.tips += amount.tips;
            }

            const fn sums(&self) -> Sums {
                Sums { cents: self.cents, tips: self.tips }
            }
        }

        impl Amount {
            const fn of(Sums { cents, tips }: Sums) -> Self {
                Self { cents, tips }
            }
        }
    };
}

pub(super) mod original {
    handlers_of_account!();

    #[derive(Default, Serialize, Deserialize)]
    pub(crate) struct Account {
        cents: u32,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Amount {
        cents: u32,
    }

    impl Durable for Account {
        const KIND: &str = "account";
        type Event = Amount;
    }

    impl Account {
        const fn add(&mut self, amount: &Amount) {
            self.cents += amount.cents;
        }

        const fn sums(&self) -> Sums {
            Sums { cents: self.cents, tips: 0 }
        }
    }

    impl Amount {
        const fn of(sums: Sums) -> Self {
            Self { cents: sums.cents }
        }
    }
}

pub(super) mod prepared {
    account_with_tips!();

    impl Durable for Account {
        const KIND: &str = "account";
        const VERSION: u32 = 2;
        type Event = Amount;

        fn to_previous_version(&self) -> Option<impl Serialize> {
            // Version 1 accepts a field that it does not know while that field is 0.
            (self.tips == 0).then_some(self)
        }
    }
}

pub(super) mod using {
    account_with_tips!();

    impl Durable for Account {
        const KIND: &str = "account";
        const VERSION: u32 = 2;
        type Event = Amount;
    }
}
