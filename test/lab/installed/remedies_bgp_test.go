package installed

// bgpRemedies are the remedies for BGP sessions and routes.
var bgpRemedies = []remedy{}
