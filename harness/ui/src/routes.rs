//! Answers requests: pages, their event streams, and buttons.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Form, Path, Query, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Router, middleware};
use futures_util::future::{BoxFuture, FutureExt, pending, ready};
use futures_util::stream;
use maud::Markup;
use regatta::Pid;
use regatta_perf::report::STYLE;
use regatta_scenario::printable;
use serde::Deserialize;
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::app::App;
use super::cluster::REFRESH_EVERY;
use super::guard::{self, Guard};
use super::page::{self, Selection, Tab};
use super::run::{ExploreRequest, RunRequest, Speed, timelines};

/// The least time between two updates of a run. A slow browser skips those in between.
const UPDATE_EVERY: Duration = Duration::from_millis(50);
/// How often the list of scenarios is compared with the files.
const LIST_EVERY: Duration = Duration::from_secs(2);
const SEEDS_MAX: u64 = 100_000;

pub(crate) fn router(app: Arc<App>, guard: Guard) -> Router {
    let show = |page: Page| get(move |app, headers, selection| show(page, app, headers, selection));
    // All paths have the same depth, so that relative links work below any root.
    let at = |path: &str| guard.root() + path;
    Router::new()
        .route(&at(""), show(Page::Scenarios))
        .route(&at("runs"), post(start))
        .route(
            &at("run-{id}"),
            get(|Path(id), app, headers, selection| self::show(Page::Run(id), app, headers, selection)),
        )
        .route(&at("speed-{id}"), post(choose_speed))
        .route(&at("stop-{id}"), post(stop))
        .route(&at("shrink-{id}"), post(shrink))
        .route(&at("sequence-{id}"), get(sequence))
        .route(&at("timeline-{id}"), get(timeline))
        .route(&at("explore"), show(Page::Explore).post(explore))
        .route(&at("stop-exploring"), post(stop_exploring))
        .route(&at("found-{index}"), get(found_sequence))
        .route(&at("watch"), show(Page::Watch).post(act))
        .route(&at("results"), show(Page::Results))
        .route(
            &at("page.css"),
            get(([(CONTENT_TYPE, "text/css")], [STYLE, include_str!("../assets/page.css")].concat())),
        )
        .route(&at("page.js"), get(([(CONTENT_TYPE, "text/javascript")], include_str!("../assets/page.js"))))
        .fallback(async || (StatusCode::NOT_FOUND, Refusal("There is no such page.".to_owned())))
        .layer(middleware::from_fn_with_state(Arc::new(guard), guard::check))
        .with_state(app)
}

/// Why a request is not carried out, for the user.
struct Refusal(String);

impl<E: std::fmt::Display> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (StatusCode::BAD_REQUEST, Html(page::document(None, &page::notice(&self.0)))).into_response()
    }
}

/// The browser stays on its page, which the event stream updates.
const DONE: Result<StatusCode, Refusal> = Ok(StatusCode::NO_CONTENT);

#[derive(Clone, Copy)]
enum Page {
    Scenarios,
    Run(u64),
    Explore,
    Watch,
    Results,
}

impl Page {
    const fn tab(self) -> Tab {
        match self {
            Self::Scenarios | Self::Run(_) => Tab::Run,
            Self::Explore => Tab::Explore,
            Self::Watch => Tab::Watch,
            Self::Results => Tab::Results,
        }
    }

    /// The content, and a future that completes when it may have changed.
    async fn render(self, app: &App, selection: &Selection) -> (Markup, BoxFuture<'static, ()>) {
        match self {
            Self::Scenarios => {
                (block_in_place(|| page::scenarios(app, selection)), sleep(LIST_EVERY).boxed())
            }
            Self::Explore => {
                let files = block_in_place(|| app.catalog.files());
                let mut state = app.explorer.state.subscribe();
                let content = page::explore(&state.borrow_and_update(), &files);
                (content, sleep(UPDATE_EVERY).then(async move |()| _ = state.changed().await).boxed())
            }
            Self::Results => (block_in_place(|| page::results(selection)), pending().boxed()),
            Self::Watch => (page::watch(app.cluster.as_ref(), selection).await, sleep(REFRESH_EVERY).boxed()),
            Self::Run(id) => match app.run(id) {
                Ok(run) => {
                    let mut record = run.record.subscribe();
                    let content = page::run(&run, &record.borrow_and_update(), selection);
                    (content, sleep(UPDATE_EVERY).then(async move |()| _ = record.changed().await).boxed())
                }
                Err(why) => (page::notice(&why), pending().boxed()),
            },
        }
    }
}

async fn show(
    page: Page,
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    Query(selection): Query<Selection>,
) -> Response {
    if headers.get(ACCEPT).is_none_or(|accepted| accepted != "text/event-stream") {
        return Html(page::document(Some(page.tab()), &page.render(&app, &selection).await.0))
            .into_response();
    }
    let updates = stream::unfold((String::new(), ready(()).boxed()), move |(last, mut changed)| {
        let (app, selection) = (app.clone(), selection.clone());
        async move {
            loop {
                changed.await;
                let (content, next) = page.render(&app, &selection).await;
                if content.0 != last {
                    return Some((
                        Ok::<_, Infallible>(Event::default().data(printable(&content.0))),
                        (content.0, next),
                    ));
                }
                changed = next;
            }
        }
    });
    // Without this header, nginx holds updates back until its buffer is full.
    ([("x-accel-buffering", "no")], Sse::new(updates).keep_alive(KeepAlive::default())).into_response()
}

#[derive(Deserialize)]
struct StartForm {
    scenario: String,
    world: String,
    seeds: String,
    #[serde(default)]
    speed: Speed,
}

async fn start(State(app): State<Arc<App>>, Form(form): Form<StartForm>) -> Result<Redirect, Refusal> {
    let scenario = block_in_place(|| app.catalog.find(&form.scenario))
        .ok_or("The scenario is no longer in the list, or its file has mistakes.")?;
    let world = *scenario
        .worlds
        .iter()
        .find(|world| world.name() == form.world)
        .ok_or("The scenario does not list this world.")?;
    let seeds =
        regatta_text::seeds::range(&form.seeds).ok().filter(|seeds| seeds.end - seeds.start <= SEEDS_MAX);
    let seeds = seeds.ok_or_else(|| {
        format!("{:?} is neither a seed nor a range of at most {SEEDS_MAX}, such as 0..100.", form.seeds)
    })?;
    Ok(Redirect::to(&format!("run-{}", app.start(RunRequest { scenario, world, seeds, speed: form.speed })?)))
}

#[derive(Deserialize)]
struct SpeedForm {
    speed: Speed,
}

async fn choose_speed(
    State(app): State<Arc<App>>,
    Path(id): Path<u64>,
    Form(form): Form<SpeedForm>,
) -> Result<StatusCode, Refusal> {
    app.run(id)?.choose(form.speed);
    DONE
}

async fn stop(State(app): State<Arc<App>>, Path(id): Path<u64>) -> Result<StatusCode, Refusal> {
    app.run(id)?.stop();
    DONE
}

async fn shrink(State(app): State<Arc<App>>, Path(id): Path<u64>) -> Result<StatusCode, Refusal> {
    app.run(id)?.shrink(&app.launcher)?;
    DONE
}

async fn sequence(State(app): State<Arc<App>>, Path(id): Path<u64>) -> Result<Response, Refusal> {
    let folder = app.run(id)?.record.borrow().ending.as_ref().and_then(|ending| ending.folder.clone());
    let svg = std::fs::read(folder.ok_or("The run has no diagram.")?.join("sequence.svg"))?;
    Ok(([(CONTENT_TYPE, "image/svg+xml")], svg).into_response())
}

#[derive(Deserialize)]
struct TimelineQuery {
    index: usize,
}

async fn timeline(
    State(app): State<Arc<App>>,
    Path(id): Path<u64>,
    Query(query): Query<TimelineQuery>,
) -> Result<Response, Refusal> {
    let files = app.run(id)?.record.borrow().timelines();
    let svg = std::fs::read(files.get(query.index).ok_or("The run has no such timeline.")?)?;
    Ok(([(CONTENT_TYPE, "image/svg+xml")], svg).into_response())
}

#[derive(Deserialize)]
struct ExploreForm {
    scenario: String,
    time: String,
    seeds: String,
}

async fn explore(State(app): State<Arc<App>>, Form(form): Form<ExploreForm>) -> Result<StatusCode, Refusal> {
    let selection = block_in_place(|| app.catalog.selection(&form.scenario))
        .ok_or("The scenario is no longer in the list, or its file has mistakes.")?;
    let time = regatta_text::units::duration(&form.time)?;
    let seeds = (!form.seeds.is_empty()).then(|| regatta_text::seeds::range(&form.seeds)).transpose()?;
    app.explorer.start(ExploreRequest { choice: form.scenario, selection, time, seeds }, &app.launcher)?;
    DONE
}

async fn stop_exploring(State(app): State<Arc<App>>) -> Result<StatusCode, Refusal> {
    app.explorer.stop();
    DONE
}

async fn found_sequence(State(app): State<Arc<App>>, Path(index): Path<usize>) -> Result<Response, Refusal> {
    let state = app.explorer.state.borrow();
    let found = state.document.as_ref().and_then(|document| document.findings.get(index));
    let folder = found.and_then(|found| found.folder.as_ref()).ok_or("The finding has no diagram.")?;
    let folder = std::path::Path::new(folder);
    // A timeline says more about a violation of linearizability than the end of the run does.
    let svg =
        std::fs::read(timelines(folder).into_iter().next().unwrap_or_else(|| folder.join("sequence.svg")))?;
    Ok(([(CONTENT_TYPE, "image/svg+xml")], svg).into_response())
}

#[derive(Deserialize)]
struct ActForm {
    verb: String,
    pid: Pid,
}

async fn act(State(app): State<Arc<App>>, Form(form): Form<ActForm>) -> Result<StatusCode, Refusal> {
    app.cluster.as_ref().ok_or("No cluster is attached.")?.act(form.verb, form.pid)?;
    DONE
}
