package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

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
	plan, err := planCredentials(r, "user create", user.User{Name: name}, "Create user")
	if err != nil {
		return web.Plan{}, err
	}
	access := user.ReadAccess(r.Context(), r.Client, name)
	plan.Preview = templ.Join(plan.Preview, newUserAccess(name, access))
	// The command itself fails if somebody has created the user meanwhile.
	plan.Check = func(ctx context.Context, cl *kgo.Client) error { return access.CheckUnchanged(ctx, cl, name) }
	return plan, nil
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
	plan, err := planCredentials(r, "user set-password", u, "Set password")
	plan.Check = isUnchanged(u)
	return plan, err
}

func isUnchanged(u user.User) func(context.Context, *kgo.Client) error {
	return func(ctx context.Context, cl *kgo.Client) error { return user.CheckUnchanged(ctx, cl, u) }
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
	added := slices.DeleteFunc(slices.Clone(mechanisms), func(m string) bool { return r.Field(m) == "" || iterationsOf(before, m) > 0 })
	change := user.PasswordChange{Creates: len(before.Credentials) == 0, Mechanisms: added, Iterations: int32(iterations)}
	if change.Creates && len(added) == 0 {
		return web.Plan{}, web.Invalid("Choose at least one mechanism.")
	}
	after, err := change.Plan(r.Context(), r.Client, before.Name)
	switch {
	case errors.Is(err, user.ErrExists):
		return web.Plan{}, web.Invalid("The user %s exists. Choose another name, or set the password in the list of users.", before.Name)
	case errors.Is(err, user.ErrNotOffered):
		return web.Plan{}, web.Invalid("The %v.", err)
	case err != nil:
		return web.Plan{}, web.Explained(r, commandName, err)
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
	preview := deleteUserPreview(r, u, user.ReadAccess(r.Context(), r.Client, u.Name))
	return web.Plan{Preview: preview, Commands: []web.Command{web.Gregor("user delete", u.Name)},
		Button: "Delete user", Destroys: u.Name, Check: isUnchanged(u), Next: web.Users.URL}, nil
}

func aclsURL(user string) string   { return web.URL(web.ACLs.URL, "principal", principalOf(user)) }
func quotasURL(user string) string { return web.URL(web.Quotas.URL, "user", user) }
