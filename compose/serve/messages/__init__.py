"""What a message says: its `fields`, the `writer` for one record, and the message of a `shared` incident."""
