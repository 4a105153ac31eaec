"""Arrow streams without pyarrow, for the types that `map` and workers exchange with a node. The layouts are those of Message.fbs and Schema.fbs."""
