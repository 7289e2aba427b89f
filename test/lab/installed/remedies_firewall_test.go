package installed

// firewallRemedies are the remedies for firewalls and forwarding.
var firewallRemedies = []remedy{}
