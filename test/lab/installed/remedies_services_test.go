package installed

// serviceRemedies are the remedies for pending Services, and for IPs that layer 2 does not announce.
var serviceRemedies = []remedy{}
