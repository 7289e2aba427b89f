package promises

// otherFaults are the known faults that the lab's random faults and the tests of pkg meet.
var otherFaults = []Fault{}
