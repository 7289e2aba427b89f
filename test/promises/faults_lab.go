package promises

// labFaults are the known faults that the stories of test/lab repeat.
var labFaults = []Fault{}
