//! Tests replicated state in a simulated cluster. Every write reaches all members despite loss, and removed keys do not
//! come back.

mod alike;
mod broken_memory;
mod bulk;
mod busy;
mod churn;
mod clocks;
mod continued;
mod durable;
mod fold_churn;
mod fold_restarts;
mod folds;
mod full;
mod gone;
mod hot_keys;
mod join;
mod lives;
mod logs;
mod long;
mod long_generations;
mod long_work;
mod merge;
mod modes;
mod overfull;
mod overwrites;
mod ready;
mod repair;
mod returns;
mod shared;
mod split_ring;
mod spread;
mod steady;
mod stranded;
mod support;
mod survey;
mod wrong_clocks;
