//! Makes, reviews and countersigns lists with other parties.
