package access

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/web"
)

var mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

var userOrders = web.Orders[user.User]{"name": func(a, b user.User) int { return cmp.Compare(a.Name, b.Name) }}

func listUsers(r *web.Request) (web.View, error) {
	all, err := user.Describe(r.Context(), r.Client)
	if err = web.Explained(r, "user list", err); err != nil && len(all) == 0 {
		return web.View{}, err
	}
	rows, paging := web.List(r, all, func(u user.User) string { return u.Name }, userOrders)
	return web.View{Title: "Users", Body: usersPage(r, rows, paging, err)}, nil
}

// iterationsOf returns those of a user's credential, or 0 if the user has none for the mechanism.
func iterationsOf(u user.User, mechanism string) int32 {
	if i := slices.IndexFunc(u.Credentials, func(c user.Credential) bool { return c.Mechanism == mechanism }); i >= 0 {
		return u.Credentials[i].Iterations
	}
	return 0
}

func iterationsText(n int32) string {
	if n == 0 {
		return "no password"
	}
	return web.Count(n, "iteration", "iterations")
}

// namedUser returns the user that the address names.
func namedUser(r *web.Request) (user.User, error) {
	name := r.Param("user")
	if name == "" {
		return user.User{}, web.Invalid("The URL does not name a user. Choose one in the list of users.")
	}
	found, err := user.Describe(r.Context(), r.Client, name)
	if errors.Is(err, user.ErrNoUser) {
		return user.User{}, web.NotFound("There is no user %s.", name)
	} else if err != nil {
		return user.User{}, web.Explained(r, "user list", err)
	}
	return found[0], nil
}

func createUserForm(r *web.Request) (web.View, error) {
	title := "Create a user"
	if name := r.Field("name"); name != "" {
		title = "Create user " + name
	}
	return web.View{Title: title, Parents: []web.Link{web.Users}, Body: createUserFields(r)}, nil
}

func planCreateUser(r *web.Request) (web.Plan, error) {
	name := r.Field("name")
	if name == "" {
		return web.Plan{}, web.Invalid("Write the name of the user.")
	}
	if strings.ContainsFunc(name, func(c rune) bool { return c == 0 || c > unicode.MaxASCII }) {
		return web.Plan{}, web.Invalid("Write the name with ASCII characters. Brokers store other names, but refuse their logins.")
	}
	if err := cli.CheckUserName(r.Context(), name, true); err != nil {
		return web.Plan{}, err
	}
	if _, err := user.Describe(r.Context(), r.Client, name); err == nil {
		return web.Plan{}, web.Invalid("The user %s exists. Choose another name, or set the password in the list of users.", name)
	} else if !errors.Is(err, user.ErrNoUser) {
		return web.Plan{}, web.Explained(r, "user create", err)
	}
	return planCredentials(r, "user create", user.User{Name: name}, "Create user")
}

func passwordForm(r *web.Request) (web.View, error) {
	u, err := namedUser(r)
	return web.View{Title: "Set the password of " + u.Name, Parents: []web.Link{web.Users}, Body: setPasswordFields(r, u)}, err
}

func planPassword(r *web.Request) (web.Plan, error) {
	u, err := namedUser(r)
	if err != nil {
		return web.Plan{}, err
	}
	return planCredentials(r, "user set-password", u, "Set password")
}

// planCredentials plans a password for a user. A new user has no credentials.
func planCredentials(r *web.Request, commandName string, before user.User, button string) (web.Plan, error) {
	password, err := passwordOf(r)
	if err != nil {
		return web.Plan{}, err
	}
	iterations, err := strconv.ParseInt(cmp.Or(r.NumberField("iterations"), "0"), 10, 32)
	if r.NumberField("iterations") != "" && (err != nil || iterations < sasl.MinIterations || iterations > sasl.MaxIterations) {
		return web.Plan{}, web.Invalid("Iterations: write a number from %d to %d, or leave the field empty.", sasl.MinIterations, sasl.MaxIterations)
	}
	after, added := user.User{Name: before.Name}, []string{}
	for _, m := range mechanisms {
		old := iterationsOf(before, m)
		if old == 0 && r.Field(m) == "" {
			continue
		} else if old == 0 {
			added = append(added, m)
		}
		after.Credentials = append(after.Credentials, user.Credential{Mechanism: m, Iterations: cmp.Or(int32(iterations), old, sasl.MinIterations)})
	}
	if len(after.Credentials) == 0 {
		return web.Plan{}, web.Invalid("Choose at least one mechanism.")
	}
	c := web.Gregor(commandName, before.Name).Input(password, true)
	if len(added) < len(mechanisms) {
		c = c.Flag("mechanism", strings.Join(added, ","))
	}
	if iterations > 0 {
		c = c.Flag("iterations", web.ID(iterations))
	}
	return web.Plan{Preview: credentialsPreview(r, before, after), Commands: []web.Command{c}, Button: button, Next: web.Users.URL}, nil
}

// passwordOf returns the password as it was typed. It comes only from the request's body, because addresses are logged.
func passwordOf(r *web.Request) (string, error) {
	password := r.PostFormValue("password")
	switch {
	case password == "":
		return "", web.Invalid("Type a password.")
	case password != r.PostFormValue("repeat"):
		return "", web.Invalid("The passwords differ. Type both again.")
	}
	if err := cli.CheckPassword(password); err != nil {
		return "", web.Invalid("%v", err)
	}
	return password, nil
}

func deleteUserForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Delete user " + r.Param("user"), Parents: []web.Link{web.Users}}, nil
}

func planDeleteUser(r *web.Request) (web.Plan, error) {
	u, err := namedUser(r)
	if err != nil {
		return web.Plan{}, err
	}
	return web.Plan{Preview: deleteUserPreview(r, u), Commands: []web.Command{web.Gregor("user delete", u.Name)},
		Button: "Delete user", Destroys: u.Name, Next: web.Users.URL}, nil
}

func aclsURL(user string) string   { return web.URL(web.ACLs.URL, "principal", principalOf(user)) }
func quotasURL(user string) string { return web.URL(web.Quotas.URL, "user", user) }
