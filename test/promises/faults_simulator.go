package promises

// simulatorFaults are the known faults that test/simulator meets.
var simulatorFaults = []Fault{}
