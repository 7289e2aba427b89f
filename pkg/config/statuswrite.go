package config

import "time"

// StatusWriteTimeout bounds one write of a Service's status. The API server allows itself 34 s, which it
// may spend on admission webhooks that hang and are then ignored. With a shorter timeout, every attempt
// would be cancelled.
const StatusWriteTimeout = 35 * time.Second
